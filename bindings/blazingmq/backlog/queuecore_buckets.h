// A private part of bmqc_orderedhashmap.h.

#ifndef INCLUDED_QUEUECORE_BUCKETS
#define INCLUDED_QUEUECORE_BUCKETS

#include <bslma_allocator.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace queuecore::blazingmq {

// The buckets of a hash table that grows by one bucket at a time (linear hashing). A bucket points to a chain of LINKs.
//
// The low bits of a hash select the bucket. To grow from n buckets to 2n, we split the buckets 0 to n - 1 in turn: one
// more bit of the hash decides whether a link stays in bucket i or moves to the new bucket n + i.
//
// Each doubling allocates its own array, called a segment, so no bucket is ever copied. Zeroing a new segment would
// also cause a stall, so each bucket is initialized by the split that creates it.
template <typename LINK>
class Buckets {
  public:
    explicit Buckets(BloombergLP::bslma::Allocator* allocator) : allocator_(allocator) {}
    ~Buckets() {
        for (std::size_t start = INITIAL; start < capacity_; start *= 2) allocator_->deallocate(&at(start));
    }
    Buckets(const Buckets&) = delete;
    Buckets& operator=(const Buckets&) = delete;

    std::size_t size() const { return size_; }

    LINK*& forHash(std::uint64_t hash) {
        const std::size_t n = floorToPowerOfTwo(size_);
        const std::size_t index = spread(hash) & (2 * n - 1);
        return at(index < size_ ? index : index - n);
    }
    LINK* forHash(std::uint64_t hash) const { return const_cast<Buckets*>(this)->forHash(hash); }

    // Makes `link` follow `previous` in a chain. Without a `previous`, the chain starts with `link`.
    static void setNext(LINK*& bucket, LINK* previous, LINK* link) {
        if (previous) previous->setNextInBucket(link);
        else bucket = link;
    }

    // Allocates the memory for `count` buckets. No other member throws.
    void reserve(std::size_t count) {
        for (; capacity_ < count; capacity_ *= 2) {
            segments_[log2(capacity_)] = static_cast<LINK**>(allocator_->allocate(capacity_ * sizeof(void*)));
        }
    }

    // Adds one bucket, which must have been reserved. The links keep their order.
    template <typename HASH_OF_LINK>
    void split(HASH_OF_LINK hashOf) {
        const std::size_t n = floorToPowerOfTwo(size_);
        const std::size_t index = size_ - n;
        __builtin_prefetch(at(index + PREFETCH_DISTANCE));

        Chain stays, moves;
        for (LINK* link = at(index); link;) {
            LINK* const next = link->nextInBucket();
            (spread(hashOf(link)) & n ? moves : stays).append(link);
            link = next;
        }
        at(index) = stays.first;
        at(size_++) = moves.first;
    }

    // Empties all buckets, without changing their number.
    void clear() {
        std::fill_n(initial_, INITIAL, nullptr);
        for (std::size_t start = INITIAL; start < size_; start *= 2) {
            std::fill_n(&at(start), std::min(start, size_ - start), nullptr);
        }
    }

  private:
    static constexpr std::size_t INITIAL = 16;
    static_assert((INITIAL & (INITIAL - 1)) == 0, "segments start at powers of two");
    // A split reads old links that are no longer in the CPU cache, so they are prefetched this many splits ahead.
    static constexpr std::size_t PREFETCH_DISTANCE = 8;
    static_assert(PREFETCH_DISTANCE < INITIAL, "a split may only look ahead to buckets that exist");

    struct Chain {
        void append(LINK* link) {
            setNext(first, last, link);
            link->setNextInBucket(nullptr);
            last = link;
        }
        LINK* first = nullptr;
        LINK* last = nullptr;
    };

    static int log2(std::uint64_t number) { return 63 - __builtin_clzll(number); }
    static std::size_t floorToPowerOfTwo(std::size_t number) { return std::size_t{1} << log2(number); }

    // The hash of a record is its sequence number. If only every 64th record stays, the low bits alone would select only
    // every 64th bucket. So each run of 256 hashes gets a pseudo-random offset, and neighbours still share cache lines.
    static std::uint64_t spread(std::uint64_t hash) {
        constexpr std::uint64_t GOLDEN_RATIO = 0x9e3779b97f4a7c15;
        const std::uint64_t mixed = (hash / 256) * GOLDEN_RATIO;
        return hash + (((mixed ^ (mixed >> 32)) * GOLDEN_RATIO) >> 32);
    }

    LINK*& at(std::size_t index) { return index < INITIAL ? initial_[index] : segments_[log2(index)][index - floorToPowerOfTwo(index)]; }

    BloombergLP::bslma::Allocator* const allocator_;
    std::size_t size_ = INITIAL;
    std::size_t capacity_ = INITIAL;
    LINK* initial_[INITIAL] = {};
    LINK** segments_[64] = {}; // beyond the initial buckets, segment s has the buckets 2^s to 2^(s+1) - 1
};

} // namespace queuecore::blazingmq

#endif
