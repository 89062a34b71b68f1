#pragma once
#include "bslma_allocator.h"
#include <new>
namespace BloombergLP::bslma {
struct NewDeleteAllocator : Allocator {
  void* allocate(std::size_t size) override { return ::operator new(size); }
  void deallocate(void* block) override { ::operator delete(block); }
};
struct Default {
  static Allocator* allocator(Allocator* allocator) {
    static NewDeleteAllocator ifNull;
    return allocator ? allocator : &ifNull;
  }
};
}
