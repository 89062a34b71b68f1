// A private part of bmqc_orderedhashmapwithhistory.h.

#ifndef INCLUDED_QUEUECORE_NODEPOOL
#define INCLUDED_QUEUECORE_NODEPOOL

#include <bslma_allocator.h>

#include <algorithm>
#include <cstddef>
#include <new>
#include <utility>

namespace queuecore::blazingmq {

// Allocates nodes in slabs, and frees a slab when its last node is released. Slab sizes grow with the number of nodes,
// so a short queue uses little memory. The pool keeps one empty slab, so that a queue in a steady state allocates
// nothing. NODE must have a member `NODE* next`, and its destructor is never called.
template <typename NODE>
class NodePool {
  public:
    explicit NodePool(BloombergLP::bslma::Allocator* allocator) : allocator_(allocator) {}
    // All nodes must have been released.
    ~NodePool() { allocator_->deallocate(spare_); }
    NodePool(const NodePool&) = delete;
    NodePool& operator=(const NodePool&) = delete;

    NODE* acquire() {
        if (!partial_) link(spare_ ? std::exchange(spare_, nullptr) : newSlab());
        Slab* const slab = partial_;
        void* const place =
            slab->released ? std::exchange(slab->released, slab->released->next) : reinterpret_cast<Slot*>(slab + 1) + slab->used;
        if (++slab->used == slab->capacity) unlink(slab);
        return new (place) Slot(slab);
    }

    void release(NODE* node) {
        Slab* const slab = static_cast<Slot*>(node)->slab;
        node->next = std::exchange(slab->released, node);
        if (slab->used-- == slab->capacity) link(slab);
        if (slab->used == 0) retire(slab);
    }

  private:
    static constexpr std::size_t MIN_SLAB = 4;
    static constexpr std::size_t MAX_SLAB = 512;

    // `capacity` slots follow. While `released` is empty, the first `used` of them are the ones in use.
    struct alignas(NODE) Slab {
        std::size_t capacity;
        std::size_t used = 0;
        NODE* released = nullptr;
        Slab* next = nullptr;
        Slab* previous = nullptr;
    };
    struct Slot : NODE {
        explicit Slot(Slab* owner) : slab(owner) {}
        Slab* slab;
    };

    Slab* newSlab() {
        const std::size_t slots = std::clamp(capacity_, MIN_SLAB, MAX_SLAB);
        Slab* const slab = new (allocator_->allocate(sizeof(Slab) + slots * sizeof(Slot))) Slab{slots};
        capacity_ += slots;
        return slab;
    }
    // If there are now two empty slabs, keep the larger one.
    void retire(Slab* slab) {
        unlink(slab);
        slab->released = nullptr;
        if (!spare_ || spare_->capacity < slab->capacity) std::swap(slab, spare_);
        if (!slab) return;
        capacity_ -= slab->capacity;
        allocator_->deallocate(slab);
    }
    void link(Slab* slab) {
        slab->next = std::exchange(partial_, slab);
        if (slab->next) slab->next->previous = slab;
    }
    void unlink(Slab* slab) {
        (slab == partial_ ? partial_ : slab->previous->next) = slab->next;
        if (slab->next) slab->next->previous = slab->previous;
    }

    BloombergLP::bslma::Allocator* const allocator_;
    Slab* partial_ = nullptr; // the list of slabs that are neither full nor empty
    Slab* spare_ = nullptr;
    std::size_t capacity_ = 0; // of all slabs
};

} // namespace queuecore::blazingmq

#endif
