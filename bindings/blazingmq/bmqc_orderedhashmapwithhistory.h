// A drop-in replacement for BlazingMQ's bmqc::OrderedHashMapWithHistory, with the same interface but without the long
// cleanup pauses. bindings/blazingmq/README.md explains how to build BlazingMQ with it.
//
// All memory comes from the map's bslma::Allocator, and a call that throws changes nothing. The class differs from the
// original as follows:
//
// - Deleting a message frees its value immediately, rather than when the ID is removed. For in-memory queues, that
//   value is the message itself.
// - A drained backlog's memory returns to the allocator, so each large burst allocates again. Messages share blocks of
//   up to 512, and a block is freed with its last message. Some memory is freed by later gc() calls, even those that
//   return 0.
// - Every insert removes up to four expired IDs, without waiting for gc(). An ID can expire late by a millionth of
//   deduplicationTimeMs.
// - The first erase() after clear() moves up to 4,096 IDs into the history, and may allocate. If the allocator throws,
//   the map is unchanged.
// - A deleted ID that is reinserted comes last in iteration order. Deleting it again crashes the original class.
// - Concurrent calls are unsafe even for const functions. BlazingMQ makes none.
// - Keys are limited to 16 bytes and compared bytewise. HASH is ignored, and beginGc() and endGc() are not provided.
// - The additional insertUnique() does the work of isInHistory() and insert() in one lookup.

#ifndef INCLUDED_BMQC_ORDEREDHASHMAPWITHHISTORY
#define INCLUDED_BMQC_ORDEREDHASHMAPWITHHISTORY

#include "queuecore_nodepool.h"

#include <queuecore.h>

#include <bsl_type_traits.h>
#include <bsl_utility.h>
#include <bslalg_scalarprimitives.h>
#include <bslma_allocator.h>
#include <bslma_default.h>
#include <bslma_usesbslmaallocator.h>
#include <bslmf_nestedtraitdeclaration.h>
#include <bsls_types.h>

#include <algorithm>
#include <climits>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <exception>
#include <new>
#include <stdexcept>
#include <utility>

namespace BloombergLP {
namespace bmqc {

// This header uses neither declaration, but BlazingMQ defines the constant and specializes the function.
struct OrderedHashMapWithHistory_ImpDetails {
    static const int k_INSERT_GC_MESSAGES_BATCH_SIZE;
};
template <class VALUE>
void clean(VALUE&) {}

// Live messages form a linked list. A queuecore history indexes their keys, and remembers the keys of erased messages.
// BlazingMQ looks up each live message several times, so a small hash table in front of the history (the cache) avoids
// most CPU cache misses.
//
// Two kinds of queue never need to remember a key: a proxy has no timeout, and a broadcast queue calls clear() instead
// of erase(). While `remembers_` is false, up to MAX_CACHE messages are therefore "cache-only", which means that they
// are not in the history. If the map has a timeout, that state lasts from a clear() until the next erase(), or until
// there are more than MAX_CACHE messages.
//
// HASH is ignored, because queuecore hashes the key's bytes.
template <typename KEY,
          typename VALUE,
          typename HASH = void,
          typename VALUE_TYPE = bsl::pair<const KEY, VALUE>>
class OrderedHashMapWithHistory {
    static_assert(bsl::is_trivially_copyable<KEY>::value && sizeof(KEY) <= sizeof(qc_key),
                  "a key must be trivially copyable and have at most 16 bytes");

    // An element of the list of live messages. The last node has no value until the next insert uses it, so a saved
    // end() refers to the next message that is inserted, as in BlazingMQ's class.
    struct Node {
        Node* next = nullptr;
        Node* previous;
        Node* nextInBucket = nullptr;
        qc_entry entry;  // 0 if the message is cache-only
        bsls::Types::Int64 insertedAt;
        union {
            VALUE_TYPE value;
        };

        Node() {}
        ~Node() {}
    };

    template <typename ELEMENT>
    class Iterator {
      public:
        Iterator() = default;
        operator Iterator<const ELEMENT>() const { return Iterator<const ELEMENT>(node_); }

        ELEMENT& operator*() const { return node_->value; }
        ELEMENT* operator->() const { return &node_->value; }
        Iterator& operator++() {
            node_ = node_->next;
            return *this;
        }
        Iterator operator++(int) { return Iterator(std::exchange(node_, node_->next)); }
        friend bool operator==(Iterator a, Iterator b) { return a.node_ == b.node_; }
        friend bool operator!=(Iterator a, Iterator b) { return a.node_ != b.node_; }

      private:
        friend class OrderedHashMapWithHistory;
        template <typename OTHER>
        friend class Iterator;
        explicit Iterator(Node* node) : node_(node) {}
        Node* node_ = nullptr;
    };

  public:
    typedef bsls::Types::Int64 TimeType;
    typedef Iterator<VALUE_TYPE> iterator;
    typedef Iterator<const VALUE_TYPE> const_iterator;

    BSLMF_NESTED_TRAIT_DECLARATION(OrderedHashMapWithHistory, bslma::UsesBslmaAllocator)

    // The map remembers a message's key for `timeout` after its insertion, or only while it is live if `timeout` is 0.
    explicit OrderedHashMapWithHistory(TimeType timeout, bslma::Allocator* basicAllocator = 0)
        : timeout_(std::max<TimeType>(timeout, 0)), allocator_(bslma::Default::allocator(basicAllocator)) {
        qc_history_options options = {};
        options.struct_size = sizeof options;
        options.allocator = {allocate, deallocate, this};
        const qc_status status = qc_history_create(timeout_, &options, &history_);
        if (status != QC_OK) {
            nodes_.release(end_);
            check(status);
        }
    }
    ~OrderedHashMapWithHistory() {
        destroyAll();
        qc_history_destroy(history_);
        allocator_->deallocate(cache_);
        if (end_->next) nodes_.release(end_->next);
        nodes_.release(end_);
    }
    OrderedHashMapWithHistory(const OrderedHashMapWithHistory&) = delete;
    OrderedHashMapWithHistory& operator=(const OrderedHashMapWithHistory&) = delete;

    iterator begin() { return iterator(begin_); }
    iterator end() { return iterator(end_); }
    const_iterator begin() const { return const_iterator(begin_); }
    const_iterator end() const { return const_iterator(end_); }

    iterator find(const KEY& key) { return iterator(findNode(key)); }
    const_iterator find(const KEY& key) const { return const_iterator(findNode(key)); }
    std::size_t count(const KEY& key) const { return findNode(key) != end_; }
    // Returns whether the key is live, or was erased and is still remembered.
    bool isInHistory(const KEY& key) const { return remembers_ ? lookUp(key).before != QC_ABSENT : count(key); }

    // Inserts a message, even if its key is remembered. If the key is live, returns the existing message and false.
    template <typename SOURCE_TYPE>
    bsl::pair<iterator, bool> insert(const SOURCE_TYPE& value, TimeType timePoint) {
        return insertWith(qc_history_readmit, value, timePoint);
    }
    // Like insert(), but also treats a remembered key as a duplicate, for which it returns end() and false. This
    // replaces a call of isInHistory() followed by insert().
    template <typename SOURCE_TYPE>
    bsl::pair<iterator, bool> insertUnique(const SOURCE_TYPE& value, TimeType timePoint) {
        return insertWith(qc_history_insert, value, timePoint);
    }

    // Removes a message, and remembers its key.
    void erase(iterator position) { eraseWith(qc_history_erase, position.node_); }
    // Removes a message, and remembers its key unless the key has already expired at `now`.
    void erase(iterator position, TimeType now) {
        const bool isExpired = now - position.node_->insertedAt >= timeout_;
        eraseWith(isExpired ? qc_history_forget : qc_history_erase, position.node_);
    }

    // Removes expired keys, examining up to `batchSize` entries, or all of them if it is 0. Returns the number of keys
    // removed, negated if the batch size stopped the scan.
    int gc(TimeType now, unsigned batchSize = 0) {
        check(clearStaleHistory());
        std::size_t removed = 0;
        int more = 0;
        check(qc_history_gc(history_, now, batchSize ? batchSize : SIZE_MAX, &removed, &more));
        const int result = static_cast<int>(std::min<std::size_t>(removed, INT_MAX));
        return more ? -result : result;
    }

    // Removes all messages, but leaves it to later calls of gc() to free the history's memory. A purge has just freed
    // millions of small blocks, and freeing a large one now would make glibc coalesce them all within the same pause.
    void clear() {
        if (remembers_ || size_ > cacheOnly_) isHistoryStale_ = true;
        destroyAll();
        remembers_ = false;
        lastTime_ = 0;
    }

    bool empty() const { return begin_ == end_; }
    std::size_t size() const { return size_; }
    std::size_t historySize() const {
        if (!remembers_) return 0;
        qc_history_stats stats = {};
        stats.struct_size = sizeof stats;
        check(qc_history_get_stats(history_, &stats));
        return stats.remembered;
    }

  private:
    static constexpr std::size_t MAX_CACHE = 4096;

    typedef decltype(qc_history_insert) Insert;
    typedef decltype(qc_history_erase) Erase;

    template <typename SOURCE_TYPE>
    bsl::pair<iterator, bool> insertWith(Insert* insertKey, const SOURCE_TYPE& value, TimeType timePoint) {
        // Do everything that can throw before the insert, so that a failure leaves nothing to roll back.
        Node* const node = end_;
        if (!node->next) node->next = nodes_.acquire();
        if (size_ * 2 >= cacheSize_ && cacheSize_ < MAX_CACHE) growCache();
        if (cacheOnly_ == MAX_CACHE) startRemembering();
        bslalg::ScalarPrimitives::construct(&node->value, value, allocator_);
        node->insertedAt = timePoint;
        const KEY& key = node->value.first;
        const auto reject = [&](Node* live) {
            node->value.~VALUE_TYPE();
            return bsl::pair<iterator, bool>(iterator(live), false);
        };
        Node*& inCache = cached(key);
        if (cacheOnly_ && inCache && !inCache->entry) return reject(inCache);
        if (!remembers_ && cacheOnly_ < MAX_CACHE) {
            if (Node* const live = findInHistory(key); live != end_) return reject(live);
            node->entry = 0;
            ++cacheOnly_;
        } else {
            qc_lookup found = {};
            const qc_status status = addToHistory(insertKey, node, &found);
            if (status != QC_OK || found.entry == 0 || found.before == QC_LIVE) {
                const auto result = reject(nodeOf(found));
                check(status);
                return result;
            }
        }
        inCache = node;
        ++size_;
        end_ = node->next;
        end_->previous = node;
        return bsl::pair<iterator, bool>(iterator(node), true);
    }

    void eraseWith(Erase* eraseKey, Node* node) {
        startRemembering();
        if (node->entry) check(eraseKey(history_, node->entry));
        node->next->previous = node->previous;
        (node == begin_ ? begin_ : node->previous->next) = node->next;
        destroy(node);
    }

    qc_status clearStaleHistory() {
        return std::exchange(isHistoryStale_, false) ? qc_history_clear(history_) : QC_OK;
    }
    qc_status addToHistory(Insert* insertKey, Node* node, qc_lookup* found) {
        if (const qc_status status = clearStaleHistory(); status != QC_OK) return status;
        const qc_key key = keyOf(node->value.first);
        // BlazingMQ passes 0 if it has no timestamp. Such a key expires with its predecessor, as in the original class.
        if (node->insertedAt != 0) lastTime_ = node->insertedAt;
        const qc_status status =
            insertKey(history_, &key, reinterpret_cast<std::uintptr_t>(node), lastTime_, lastTime_, found);
        node->entry = found->entry;
        return status;
    }
    void startRemembering() {
        if (!remembers_ && timeout_ > 0) addAllToHistory();
    }
    // Requires that all messages are cache-only. They remain so if this function throws.
    void addAllToHistory() {
        for (Node* node = begin_; node != end_; node = node->next) {
            qc_lookup found = {};
            const qc_status status = addToHistory(qc_history_readmit, node, &found);
            if (status == QC_OK) continue;
            for (Node* added = begin_; added != node; added = added->next) {
                qc_history_forget(history_, std::exchange(added->entry, 0));
            }
            check(status);
        }
        remembers_ = true;
        cacheOnly_ = 0;
        refillCache();
    }

    Node* findInHistory(const KEY& key) const { return size_ > cacheOnly_ ? nodeOf(lookUp(key)) : end_; }
    qc_lookup lookUp(const KEY& key) const {
        const qc_key bytes = keyOf(key);
        qc_lookup found = {};
        check(qc_history_find(history_, &bytes, QC_NO_TIME, &found));
        return found;
    }
    Node* nodeOf(const qc_lookup& found) const {
        return found.entry ? reinterpret_cast<Node*>(static_cast<std::uintptr_t>(found.value)) : end_;
    }
    static qc_key keyOf(const KEY& key) {
        qc_key bytes = {};
        std::memcpy(bytes.bytes, &key, sizeof key);
        return bytes;
    }

    static bool hasKey(const Node* node, const KEY& key) {
        return std::memcmp(&node->value.first, &key, sizeof key) == 0;
    }

    // A bucket is a chain of cache-only messages, followed by at most one message that is also in the history, which
    // the next insert replaces. Returns the link to the cache-only message with this key, or else the link that follows
    // the cache-only messages.
    Node*& cached(const KEY& key) const {
        std::uint64_t half[2] = {};
        std::memcpy(half, &key, sizeof key);
        const std::uint64_t hash = half[0] * 0x9e3779b97f4a7c15 + half[1] * 0xd1b54a32d192ed03;
        Node** link = &cache_[(hash >> 32) * cacheSize_ >> 32];
        while (cacheOnly_ && *link && !(*link)->entry && !hasKey(*link, key)) link = &(*link)->nextInBucket;
        return *link;
    }
    void growCache() {
        const std::size_t size = cacheSize_ ? cacheSize_ * 4 : 16;
        Node** const cache = static_cast<Node**>(allocator_->allocate(size * sizeof(Node*)));
        allocator_->deallocate(std::exchange(cache_, cache));
        cacheSize_ = size;
        refillCache();
    }
    // Rebuilds the cache. The map must hold at most MAX_CACHE messages.
    void refillCache() {
        std::fill_n(cache_, cacheSize_, nullptr);
        for (Node* node = begin_; node != end_; node = node->next) {
            node->nextInBucket = nullptr;
            cached(node->value.first) = node;
        }
    }
    Node* findNode(const KEY& key) const {
        if (empty()) return end_;
        // Messages are usually acknowledged in order, so try the oldest one first.
        if (hasKey(begin_, key)) return begin_;
        Node* const node = cached(key);
        return node && hasKey(node, key) ? node : findInHistory(key);
    }

    void destroy(Node* node) {
        Node*& inCache = cached(node->value.first);
        if (inCache == node) inCache = node->nextInBucket;
        if (!node->entry) --cacheOnly_;
        --size_;
        release(node);
    }
    void release(Node* node) {
        node->value.~VALUE_TYPE();
        nodes_.release(node);
    }
    void destroyAll() {
        if (size_ < MAX_CACHE) {
            while (begin_ != end_) destroy(std::exchange(begin_, begin_->next));
            return;
        }
        while (begin_ != end_) release(std::exchange(begin_, begin_->next));
        size_ = cacheOnly_ = 0;
        refillCache();
    }

    void check(qc_status status) const {
        if (status == QC_OK) return;
        if (status != QC_ERR_NO_MEMORY) throw std::runtime_error(qc_last_error());
        if (error_) std::rethrow_exception(error_);
        throw std::bad_alloc();
    }

    // bslma::Allocator has no alignment parameter, so this function over-allocates, and stores the block's real address
    // just before the aligned one. Exceptions must not unwind through queuecore, so it saves them for check().
    static void* allocate(void* self, std::size_t size, std::size_t align) {
        OrderedHashMapWithHistory& map = *static_cast<OrderedHashMapWithHistory*>(self);
        align = std::max(align, sizeof(void*));
        try {
            void* const block = map.allocator_->allocate(size + align + sizeof(void*));
            const std::uintptr_t start = reinterpret_cast<std::uintptr_t>(block) + sizeof(void*);
            void** const aligned = reinterpret_cast<void**>((start + align - 1) / align * align);
            aligned[-1] = block;
            return aligned;
        } catch (...) {
            map.error_ = std::current_exception();
            return nullptr;
        }
    }
    static void deallocate(void* self, void* block, std::size_t, std::size_t) {
        static_cast<OrderedHashMapWithHistory*>(self)->allocator_->deallocate(static_cast<void**>(block)[-1]);
    }

    const TimeType timeout_;
    bslma::Allocator* const allocator_;
    queuecore::blazingmq::NodePool<Node> nodes_{allocator_};
    Node* end_ = nodes_.acquire();
    Node* begin_ = end_;
    std::size_t size_ = 0;
    Node** cache_ = nullptr;
    std::size_t cacheSize_ = 0;
    std::size_t cacheOnly_ = 0;
    TimeType lastTime_ = 0;
    bool remembers_ = timeout_ > 0;
    bool isHistoryStale_ = false;  // the history has keys from before clear(), and all messages are cache-only
    qc_history* history_ = nullptr;
    std::exception_ptr error_;  // the allocator's latest exception, which check() rethrows
};

} // namespace bmqc
} // namespace BloombergLP

#endif
