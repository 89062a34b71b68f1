// The pull request's counter behind the calls of a shared library. It shows what those calls alone cost.
#pragma once

#include "../../cpp-example/usage/activemq_counters.hpp"

class AtomicInLibrary {
  public:
    explicit AtomicInLibrary(std::int64_t limit, AtomicInLibrary* parent = nullptr)
        : counter_(limit, parent != nullptr ? &parent->counter_ : nullptr) {}

    void increase(std::int64_t bytes);
    void decrease(std::int64_t bytes);
    int percent() const;
    bool is_full() const;

  private:
    AtomicCounter<> counter_;
};
