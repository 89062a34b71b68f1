// Measures what `new` really takes: bodies, the blocks of IDs, and the host's lists. SQLite and the library's own bookkeeping use
// malloc, and do not count. Include it in one file of a program.
#ifndef QUEUECORE_TESTS_FAN_OUT_HEAP_HPP
#define QUEUECORE_TESTS_FAN_OUT_HEAP_HPP

#include <malloc.h>

#include <algorithm>
#include <cstdlib>
#include <new>

namespace heap {

inline std::size_t bytes = 0;
inline std::size_t peak_bytes = 0;

inline std::size_t size_with_header(void* block) { return block == nullptr ? 0 : malloc_usable_size(block) + sizeof(std::size_t); }

} // namespace heap

// NOLINTBEGIN(misc-definitions-in-headers): a replacement of these operators must not be inline
[[gnu::noinline]] void* operator new(std::size_t size) {
    void* block = std::malloc(size);
    if (block == nullptr) throw std::bad_alloc();
    heap::bytes += heap::size_with_header(block);
    heap::peak_bytes = std::max(heap::peak_bytes, heap::bytes);
    return block;
}

[[gnu::noinline]] void operator delete(void* block) noexcept {
    heap::bytes -= heap::size_with_header(block);
    std::free(block);
}

[[gnu::noinline]] void operator delete(void* block, std::size_t /*size*/) noexcept { operator delete(block); }
// NOLINTEND(misc-definitions-in-headers)

#endif
