#pragma once
#include "bslma_allocator.h"
#include "bsls_blockgrowth.h"
#include <unordered_set>
namespace BloombergLP::bdlma {
// Pools nothing, so that each node can fail to be allocated, and a sanitizer sees the use of a freed node.
class Pool {
 public:
  Pool(std::size_t size, bsls::BlockGrowth::Strategy, int, bslma::Allocator* allocator) : size_(size), allocator_(allocator) {}
  Pool(const Pool&) = delete;
  ~Pool() {
    for (void* block : blocks_) allocator_->deallocate(block);
  }
  void* allocate() { return *blocks_.insert(allocator_->allocate(size_)).first; }
  void deallocate(void* block) {
    blocks_.erase(block);
    allocator_->deallocate(block);
  }

 private:
  std::size_t size_;
  bslma::Allocator* allocator_;
  std::unordered_set<void*> blocks_;
};
}
