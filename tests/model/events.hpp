// Records everything that one broker observes, in order.
#ifndef QUEUECORE_TESTS_TRACE_EVENTS_HPP
#define QUEUECORE_TESTS_TRACE_EVENTS_HPP

#include "../harness/field.hpp"

#include <cstdint>
#include <initializer_list>
#include <iostream>
#include <string_view>

class Events {
  public:
    explicit Events(bool prints) : prints_(prints) {}

    void add(std::string_view event, std::initializer_list<Field> fields) {
        for (const char letter : event) mix(static_cast<unsigned char>(letter));
        for (const Field& field : fields) mix(field.value);
        if (!prints_) return;
        std::cout << event;
        for (const Field& field : fields) std::cout << ' ' << field;
        std::cout << '\n';
    }

    std::uint64_t digest() const { return digest_; }

  private:
    // Both steps can be undone, so one changed number always changes the digest.
    void mix(std::uint64_t number) {
        digest_ = (digest_ ^ number) * 0x9e3779b97f4a7c15;
        digest_ ^= digest_ >> 32;
    }

    const bool prints_;
    std::uint64_t digest_ = 0;
};

#endif
