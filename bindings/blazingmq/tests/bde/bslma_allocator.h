#pragma once
#include <cstddef>
namespace BloombergLP::bslma {
struct Allocator {
  virtual ~Allocator() = default;
  // Throws if there is no memory. The block is aligned for objects of this size.
  virtual void* allocate(std::size_t size) = 0;
  // Ignores NULL.
  virtual void deallocate(void* block) = 0;
};
}
