// Counts all that the process takes from malloc, including the library's bookkeeping. It requires glibc and a single
// thread. Include it in one file of a program.
#ifndef QUEUECORE_BENCHES_FAN_OUT_HEAP_HPP
#define QUEUECORE_BENCHES_FAN_OUT_HEAP_HPP

#include <malloc.h>

#include <algorithm>
#include <cerrno>
#include <memory_resource>

extern "C" {
void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void*, size_t), *__libc_memalign(size_t, size_t);
void __libc_free(void*);
}

namespace heap {

inline long bytes = 0, peak_bytes = 0;

inline void* count(void* block, long sign) {
    if (block != nullptr) peak_bytes = std::max(peak_bytes, bytes += sign * long(malloc_usable_size(block) + sizeof(size_t)));
    return block;
}

// For the simulator's own containers.
inline struct Uncounted : std::pmr::memory_resource {
    void* do_allocate(size_t size, size_t /*alignment*/) override { return __libc_malloc(size); }
    void do_deallocate(void* block, size_t /*size*/, size_t /*alignment*/) override { __libc_free(block); }
    bool do_is_equal(const memory_resource& other) const noexcept override { return this == &other; }
} uncounted;

} // namespace heap

// NOLINTBEGIN(misc-definitions-in-headers): a replacement of these functions must not be inline
extern "C" {
void* malloc(size_t size) noexcept { return heap::count(__libc_malloc(size), 1); }
void* calloc(size_t count, size_t size) noexcept { return heap::count(__libc_calloc(count, size), 1); }
void* realloc(void* block, size_t size) noexcept { return heap::count(__libc_realloc(heap::count(block, -1), size), 1); }
void free(void* block) noexcept { __libc_free(heap::count(block, -1)); }
int posix_memalign(void** block, size_t alignment, size_t size) noexcept {
    *block = heap::count(__libc_memalign(alignment, size), 1);
    return *block != nullptr ? 0 : ENOMEM;
}
}
// NOLINTEND(misc-definitions-in-headers)

#endif
