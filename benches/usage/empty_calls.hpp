// A counter whose calls into a library do nothing. No library that is called in the same way can be faster.
#pragma once

#include <queuecore.hpp>

// The same condition and attribute as for QUEUECORE_HOT in queuecore.h, which is private to that header.
#if defined(QUEUECORE_NO_PLT) && defined(__x86_64__) && (defined(__PIE__) || !defined(__PIC__)) && __has_attribute(noplt)
#define EMPTY_CALL extern "C" [[gnu::noplt]]
#else
#define EMPTY_CALL extern "C"
#endif

EMPTY_CALL qc_status empty_increase(void* handle, std::uint64_t bytes);
EMPTY_CALL qc_status empty_decrease(void* handle, std::uint64_t bytes);
EMPTY_CALL std::int32_t empty_percent(const void* handle);
EMPTY_CALL std::int32_t empty_is_full(const void* handle);

// Loads a handle and checks each status, as queuecore::Usage does.
class EmptyCounter {
  public:
    explicit EmptyCounter(std::int64_t /*limit*/, EmptyCounter* /*parent*/ = nullptr) {}
    void increase(std::uint64_t bytes) { queuecore::detail::check(empty_increase(handle_, bytes)); }
    void decrease(std::uint64_t bytes) { queuecore::detail::check(empty_decrease(handle_, bytes)); }
    int percent() const { return empty_percent(handle_); }
    bool is_full() const { return empty_is_full(handle_) != 0; }

  private:
    void* handle_ = this;
};
