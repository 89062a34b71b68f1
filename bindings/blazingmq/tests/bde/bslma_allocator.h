#pragma once
#include <cstddef>
namespace BloombergLP::bslma {
struct Allocator {
  virtual ~Allocator() = default;
  // Returns a block that is aligned for objects of this size, or throws if the allocation fails.
  virtual void* allocate(std::size_t size) = 0;
  // Ignores NULL.
  virtual void deallocate(void* block) = 0;
};
}
