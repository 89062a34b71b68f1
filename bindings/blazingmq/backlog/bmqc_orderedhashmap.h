// Lets the bmqc::OrderedHashMaps in which a BlazingMQ broker keeps its messages grow by one bucket per insert. The
// original rehashes all elements at once, which stalls a queue with a large backlog. bindings/blazingmq/README.md
// tells how to build BlazingMQ with this header.
//
// This is plain C++ and needs no libqueuecore. queuecore's history was no faster here, and it compares keys by their
// bytes, which is wrong for the key of a record: that key has padding.
//
// - Only maps hashed with bslh::Hash<bmqt::MessageGUIDHashAlgo> or mqbs::DataStoreRecordKeyHashAlgo are replaced.
// - An insert adds at most one bucket and rehashes only one other (linear hashing).
// - Ordering and iterators match the original: an iterator stays valid until its element is erased, and a saved end()
//   refers to the next element inserted.
// - Like the original, the map keeps a drained backlog's memory for reuse.
// - If the allocator or a value's copy constructor throws, the map is unchanged.
// - Unsupported features fail to compile: assignment, range erase, bucket iterators, bucket(), bucket_count(),
//   load_factor() and key-only maps. The broker uses none of them.

#ifndef INCLUDED_QUEUECORE_BMQC_ORDEREDHASHMAP
#define INCLUDED_QUEUECORE_BMQC_ORDEREDHASHMAP

#if __cplusplus < 201703L
#error "queuecore's headers for BlazingMQ need C++17 or later"
#endif

// BlazingMQ's header of the same name. We use its nodes and iterators, and its class remains for all other maps.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wpedantic" // BlazingMQ turns on all warnings of Clang
#include_next <bmqc_orderedhashmap.h>
#pragma GCC diagnostic pop

#include "queuecore_buckets.h"

#include <bdlma_pool.h>
#include <bsl_utility.h>
#include <bslalg_scalarprimitives.h>
#include <bslh_hash.h>
#include <bslma_allocator.h>
#include <bslma_deallocatorproctor.h>
#include <bslma_default.h>
#include <bslma_usesbslmaallocator.h>
#include <bslmf_nestedtraitdeclaration.h>
#include <bsls_assert.h>
#include <bsls_blockgrowth.h>

#include <cstddef>
#include <new>

namespace queuecore::blazingmq {

// Passing this tag instead of a hash selects our specialization.
template <typename HASH>
struct LinearHashing;

template <typename KEY, typename VALUE, typename HASH, typename VALUE_TYPE>
using LinearHashMap = BloombergLP::bmqc::OrderedHashMap<KEY, VALUE, LinearHashing<HASH>, VALUE_TYPE>;

// mqbs_datastore.h and mqbs_virtualstorage.h in this directory use this to check that the broker gets our class.
template <typename MAP, typename = void>
inline constexpr bool isLinearHashMap = false;
template <typename MAP>
inline constexpr bool isLinearHashMap<MAP, typename MAP::UsesLinearHashing> = true;

} // namespace queuecore::blazingmq

namespace BloombergLP {
namespace bmqt {
class MessageGUIDHashAlgo;
}
namespace mqbs {
class DataStoreRecordKeyHashAlgo;
}
namespace bmqc {

// Our class specializes BlazingMQ's template, because only its specializations may construct BlazingMQ's iterators.
//
// Each element is in a circular list, which gives the order of iteration, and in the chain of its bucket. Nodes never
// move, so an iterator is valid until its element is erased. The list has one more node, end(), which has no value yet.
//
// A chain has the same order as the list. Messages are usually erased oldest first, so an erase tends to find its key
// at the head of the chain.
//
// A call that throws changes no element and invalidates no iterator. Features that the broker does not use are omitted:
// assignment, range erase, the bucket interface, and key-only elements.
template <typename KEY, typename VALUE, typename HASH, typename VALUE_TYPE>
class OrderedHashMap<KEY, VALUE, queuecore::blazingmq::LinearHashing<HASH>, VALUE_TYPE> {
  public:
    using key_type = KEY;
    using value_type = VALUE_TYPE;
    using hasher = HASH;
    using allocator_type = bslma::Allocator*;
    using iterator = OrderedHashMap_SequentialIterator<value_type>;
    using const_iterator = OrderedHashMap_SequentialIterator<const value_type>;
    using UsesLinearHashing = void; // for isLinearHashMap

    explicit OrderedHashMap(bslma::Allocator* allocator = nullptr)
        : allocator_(bslma::Default::allocator(allocator)),
          nodes_(sizeof(Node), bsls::BlockGrowth::BSLS_GEOMETRIC, MAX_NODES_PER_ALLOCATION, allocator_), end_(newLink()),
          buckets_(allocator_) {
        join(end_, end_);
    }
    // The number of buckets is ignored, because there is no full rehash to avoid.
    explicit OrderedHashMap(std::size_t, bslma::Allocator* allocator = nullptr) : OrderedHashMap(allocator) {}
    OrderedHashMap(const OrderedHashMap& other, bslma::Allocator* allocator = nullptr) : OrderedHashMap(allocator) {
        for (const value_type& value : other) insert(value);
    }
    OrderedHashMap& operator=(const OrderedHashMap&) = delete;
    ~OrderedHashMap() { clear(); }

    iterator begin() { return iterator(end_->nextInList()); }
    const_iterator begin() const { return const_iterator(end_->nextInList()); }
    const_iterator cbegin() const { return begin(); }
    iterator end() { return iterator(end_); }
    const_iterator end() const { return const_iterator(end_); }
    const_iterator cend() const { return end(); }

    iterator find(const KEY& key) { return iterator(findOrEnd(key)); }
    const_iterator find(const KEY& key) const { return const_iterator(findOrEnd(key)); }
    std::size_t count(const KEY& key) const { return findOrEnd(key) != end_; }
    std::size_t size() const { return size_; }
    bool empty() const { return size_ == 0; }
    allocator_type get_allocator() const { return allocator_; }

    // Appends an element, unless its key is present. The element takes over the node of end(), so the end() that a
    // caught-up consumer has saved now refers to the new message. No other member function changes end().
    bsl::pair<iterator, bool> insert(const value_type& value) {
        Link*& bucket = buckets_.forHash(HASH()(value.first));
        const Position position = search(bucket, value.first);
        if (position.link) return {iterator(position.link), false};

        buckets_.reserve(size_ + 1);
        Link* const link = end_;
        Link* const newEnd = newLink();
        FreeOnThrow guard(newEnd, &nodes_);
        construct(link, value);
        guard.release();

        addAfterEnd(newEnd);
        end_ = newEnd;
        Buckets::setNext(bucket, position.previous, link);
        countAndGrow();
        return {iterator(link), true};
    }

    // Prepends an element, unless its key is present.
    bsl::pair<iterator, bool> rinsert(const value_type& value) {
        Link*& bucket = buckets_.forHash(HASH()(value.first));
        if (Link* const present = search(bucket, value.first).link) return {iterator(present), false};

        buckets_.reserve(size_ + 1);
        Link* const link = newLink();
        FreeOnThrow guard(link, &nodes_);
        construct(link, value);
        guard.release();

        addAfterEnd(link);
        link->setNextInBucket(bucket);
        bucket = link;
        countAndGrow();
        return {iterator(link), true};
    }

    // Returns the number of erased elements.
    std::size_t erase(const KEY& key) {
        Link*& bucket = buckets_.forHash(HASH()(key));
        const Position position = search(bucket, key);
        if (!position.link) return 0;
        Buckets::setNext(bucket, position.previous, position.link->nextInBucket());
        destroyElement(position.link);
        return 1;
    }

    // Returns the next element.
    iterator erase(const_iterator element) {
        BSLS_ASSERT_SAFE(element != end());
        const iterator next(element.d_link_p->nextInList());
        [[maybe_unused]] const std::size_t erased = erase(element->first);
        BSLS_ASSERT(erased == 1);
        return next;
    }

    // The map keeps its memory, as the original does.
    void clear() {
        buckets_.clear();
        while (!empty()) destroyElement(end_->nextInList());
    }

  private:
    using Link = OrderedHashMap_Link;
    using Node = OrderedHashMap_Node<value_type>;
    using Buckets = queuecore::blazingmq::Buckets<Link>;
    using FreeOnThrow = bslma::DeallocatorProctor<bdlma::Pool>;
    static_assert(sizeof(Link) == 3 * sizeof(void*) && sizeof(iterator) == sizeof(void*),
                  "queuecore does not support this BlazingMQ: its links or iterators have other fields");

    // Blocks are large enough that a traversal of the list, as in a purge, mostly reads consecutive memory.
    static constexpr int MAX_NODES_PER_ALLOCATION = 1024;

    // A position in a chain. If the key is missing, `link` is null and `previous` is the chain's last link.
    struct Position {
        Link* previous;
        Link* link;
    };

    static value_type& valueOf(Link* link) { return static_cast<Node*>(link)->value(); }

    static Position search(Link* chain, const KEY& key) {
        Position position{nullptr, chain};
        while (position.link && !(valueOf(position.link).first == key)) {
            position = {position.link, position.link->nextInBucket()};
        }
        return position;
    }
    Link* findOrEnd(const KEY& key) const {
        Link* const link = search(buckets_.forHash(HASH()(key)), key).link;
        return link ? link : end_;
    }
    // Counts a new element, and keeps at least as many buckets as elements.
    void countAndGrow() {
        if (++size_ > buckets_.size()) buckets_.split([](Link* link) { return HASH()(valueOf(link).first); });
    }

    Link* newLink() {
        Link* const link = new (nodes_.allocate()) Link;
        link->setNextInBucket(nullptr);
        return link;
    }
    void construct(Link* link, const value_type& value) { bslalg::ScalarPrimitives::copyConstruct(&valueOf(link), value, allocator_); }

    static void join(Link* first, Link* second) {
        first->setNextInList(second);
        second->setPrevInList(first);
    }
    // The list is circular, so this is also the place before the first element.
    void addAfterEnd(Link* link) {
        join(link, end_->nextInList());
        join(end_, link);
    }
    // The element must already be unlinked from its chain.
    void destroyElement(Link* link) {
        join(link->prevInList(), link->nextInList());
        --size_;
        valueOf(link).~value_type();
        nodes_.deallocate(link);
    }

    bslma::Allocator* const allocator_;
    bdlma::Pool nodes_;
    Link* end_;
    std::size_t size_ = 0;
    Buckets buckets_;
};

// These are the maps that we replace. They are selected by hash rather than by key, because the client library also has
// maps of GUIDs, with the default hash, and may be compiled without this header. Replacing those would violate the
// one-definition rule.

template <typename KEY, typename VALUE, typename VALUE_TYPE>
class OrderedHashMap<KEY, VALUE, bslh::Hash<bmqt::MessageGUIDHashAlgo>, VALUE_TYPE>
    : public queuecore::blazingmq::LinearHashMap<KEY, VALUE, bslh::Hash<bmqt::MessageGUIDHashAlgo>, VALUE_TYPE> {
    using Base = queuecore::blazingmq::LinearHashMap<KEY, VALUE, bslh::Hash<bmqt::MessageGUIDHashAlgo>, VALUE_TYPE>;

  public:
    using Base::Base;
    BSLMF_NESTED_TRAIT_DECLARATION(OrderedHashMap, bslma::UsesBslmaAllocator)
};

template <typename KEY, typename VALUE, typename VALUE_TYPE>
class OrderedHashMap<KEY, VALUE, mqbs::DataStoreRecordKeyHashAlgo, VALUE_TYPE>
    : public queuecore::blazingmq::LinearHashMap<KEY, VALUE, mqbs::DataStoreRecordKeyHashAlgo, VALUE_TYPE> {
    using Base = queuecore::blazingmq::LinearHashMap<KEY, VALUE, mqbs::DataStoreRecordKeyHashAlgo, VALUE_TYPE>;

  public:
    using Base::Base;
    BSLMF_NESTED_TRAIT_DECLARATION(OrderedHashMap, bslma::UsesBslmaAllocator)
};

} // namespace bmqc
} // namespace BloombergLP

#endif
