#pragma once
namespace BloombergLP::bslma {
template <class POOL>
class DeallocatorProctor {
 public:
  DeallocatorProctor(void* block, POOL* pool) : block_(block), pool_(pool) {}
  DeallocatorProctor(const DeallocatorProctor&) = delete;
  ~DeallocatorProctor() {
    if (block_) pool_->deallocate(block_);
  }
  void release() { block_ = nullptr; }

 private:
  void* block_;
  POOL* pool_;
};
}
