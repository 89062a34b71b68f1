// Two ways to measure the memory that no tracker counts.
#ifndef QUEUECORE_TESTS_LOADS_HEAP_HPP
#define QUEUECORE_TESTS_LOADS_HEAP_HPP

#include "../harness/units.hpp"
#include <queuecore.h>

#include <cstdlib>
#include <malloc.h>

// What the whole process has allocated.
inline Bytes heap_bytes() {
    const auto heap = mallinfo2();
    return heap.uordblks + heap.hblkhd;
}

// Measures the bookkeeping of the groups that use it, which it must outlive.
struct CountingAllocator {
    qc_allocator callbacks() {
        qc_allocator allocator{};
        allocator.ctx = this;
        allocator.alloc = [](void* context, std::size_t size, std::size_t alignment) {
            CountingAllocator& self = *static_cast<CountingAllocator*>(context);
            self.allocations += 1;
            self.bytes += size;
            return std::aligned_alloc(alignment, (size + alignment - 1) / alignment * alignment);
        };
        allocator.free = [](void* context, void* block, std::size_t size, std::size_t /*alignment*/) {
            static_cast<CountingAllocator*>(context)->bytes -= size;
            std::free(block);
        };
        return allocator;
    }

    Count allocations = 0;
    Bytes bytes = 0;
};

#endif
