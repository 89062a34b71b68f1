// Our reimplementation of the map in which BlazingMQ keeps its message IDs, as a baseline for the benchmarks and the
// demo. Do not use it in a broker.
//
// It is written from scratch, and follows the algorithm of bmqc::OrderedHashMapWithHistory:
// - The hash table uses chaining and a prime number of buckets. When there are more entries than buckets, a single call
//   rehashes every entry into a table of twice the size.
// - One list holds all entries, live and historical, in insertion order.
// - Entries come from a pool that never shrinks.
// - gc() scans the list from the oldest entry. If it stops at its batch size, each insert collects another batch until
//   one finds nothing more. At the time of the incident, only gc() itself collected entries.
//
// The map is not thread-safe. Times are in nanoseconds of a monotonic clock.

#ifndef BLAZINGMQ_MAP_HPP
#define BLAZINGMQ_MAP_HPP

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <utility>
#include <vector>

// Key must be trivially copyable and 16 bytes long.
template <typename Key, typename Value>
class BlazingmqMap {
    static_assert(sizeof(Key) == 16, "a message ID has 16 bytes");

  public:
    struct Entry {
        Entry* next_in_bucket;
        Key key;
        std::int64_t expires_at;
        Entry* older;
        Entry* newer;
        Value value;
        enum { live, live_and_passed, historical } state;
    };

    explicit BlazingmqMap(std::int64_t window_ns, bool gc_on_insert = true)
        : window_ns_(window_ns), gc_on_insert_(gc_on_insert), buckets_(83) {}
    BlazingmqMap(const BlazingmqMap&) = delete;
    BlazingmqMap& operator=(const BlazingmqMap&) = delete;

    // Returns the entry, and whether it was added. A historical key becomes live again: to reject duplicates,
    // call is_in_history() first, as BlazingMQ does.
    std::pair<Entry*, bool> insert(const Key& key, Value value, std::int64_t now) {
        if (needs_gc_ && gc_on_insert_) gc(now, insert_batch);
        Entry** link = find_link(key);
        Entry* entry = *link;
        if (entry != nullptr && entry->state != Entry::historical) return {entry, false};
        if (entry != nullptr) {
            remove(entry);
            --history_size_;
            link = find_link(key);
        } else if (size_ + history_size_ == buckets_.size()) {
            rehash();
            link = find_link(key);
        }
        entry = new_entry();
        *entry = Entry{nullptr, key, now + window_ns_, newest_, nullptr, std::move(value), Entry::live};
        *link = entry;
        (newest_ != nullptr ? newest_->newer : oldest_) = entry;
        newest_ = entry;
        if (next_to_collect_ == nullptr) next_to_collect_ = entry;
        ++size_;
        return {entry, true};
    }

    // Returns the live entry, or nullptr.
    Entry* find(const Key& key) const {
        Entry* entry = *find_link(key);
        return entry != nullptr && entry->state != Entry::historical ? entry : nullptr;
    }

    // Returns whether the key is present, either live or historical.
    bool is_in_history(const Key& key) const { return *find_link(key) != nullptr; }

    // Call this when the message has been acknowledged.
    void erase(Entry* entry, std::int64_t now) {
        --size_;
        if (entry->state == Entry::live_and_passed || now >= entry->expires_at) {
            remove(entry);
        } else {
            entry->state = Entry::historical;
            ++history_size_;
        }
    }

    // Visits up to `batch` expired entries. Returns their number, negated if more remain.
    std::int64_t gc(std::int64_t now, std::int64_t batch) {
        std::int64_t visited = 0;
        while (next_to_collect_ != nullptr && now >= next_to_collect_->expires_at) {
            if (visited == batch) {
                needs_gc_ = true;
                return -visited;
            }
            Entry* entry = next_to_collect_;
            if (entry->state == Entry::historical) {
                remove(entry);
                --history_size_;
            } else {
                entry->state = Entry::live_and_passed;
                next_to_collect_ = entry->newer;
            }
            ++visited;
        }
        needs_gc_ = false;
        return visited;
    }

    // Removes all entries, but keeps the memory of the table and the pool.
    void clear() {
        std::fill(buckets_.begin(), buckets_.end(), nullptr);
        while (oldest_ != nullptr) recycle(std::exchange(oldest_, oldest_->newer));
        newest_ = next_to_collect_ = nullptr;
        size_ = history_size_ = 0;
        needs_gc_ = false;
    }

    std::size_t size() const { return size_; }
    std::size_t history_size() const { return history_size_; }
    std::size_t bytes() const { return buckets_.size() * sizeof(void*) + blocks_.size() * block_size * sizeof(Entry); }

  private:
    static constexpr std::int64_t insert_batch = 1000;
    static constexpr std::size_t block_size = 1024;

    // Message IDs are nearly random, so one multiplication is enough.
    static std::uint64_t hash(const Key& key) {
        __extension__ using Wide = unsigned __int128;
        std::uint64_t half[2];
        std::memcpy(half, &key, sizeof half);
        const Wide product = static_cast<Wide>(half[0] ^ 0x9e3779b97f4a7c15U) * (half[1] ^ 0xd1b54a32d192ed03U);
        return static_cast<std::uint64_t>(product) ^ static_cast<std::uint64_t>(product >> 64U);
    }

    // Returns the link to the entry with this key, or the null link at the end of its chain.
    Entry** find_link(const Key& key) const {
        auto* link = const_cast<Entry**>(&buckets_[hash(key) % buckets_.size()]);
        while (*link != nullptr && std::memcmp(&(*link)->key, &key, sizeof key) != 0) link = &(*link)->next_in_bucket;
        return link;
    }

    void remove(Entry* entry) {
        if (next_to_collect_ == entry) next_to_collect_ = entry->newer;
        (entry->older != nullptr ? entry->older->newer : oldest_) = entry->newer;
        (entry->newer != nullptr ? entry->newer->older : newest_) = entry->older;
        *find_link(entry->key) = entry->next_in_bucket;
        recycle(entry);
    }

    void recycle(Entry* entry) {
        entry->value = Value();
        entry->newer = free_;
        free_ = entry;
    }

    Entry* new_entry() {
        if (free_ != nullptr) return std::exchange(free_, free_->newer);
        if (used_in_block_ == block_size) {
            blocks_.emplace_back(new Entry[block_size]);
            used_in_block_ = 0;
        }
        return &blocks_.back()[used_in_block_++];
    }

    void rehash() {
        const auto is_prime = [](std::size_t number) {
            for (std::size_t divisor = 3; divisor * divisor <= number; divisor += 2) {
                if (number % divisor == 0) return false;
            }
            return number % 2 != 0;
        };
        std::size_t count = 2 * buckets_.size() + 1;
        while (!is_prime(count)) count += 2;
        buckets_ = std::vector<Entry*>(count);
        for (Entry* entry = newest_; entry != nullptr; entry = entry->older) {
            Entry*& bucket = buckets_[hash(entry->key) % count];
            entry->next_in_bucket = std::exchange(bucket, entry);
        }
    }

    std::int64_t window_ns_;
    bool gc_on_insert_;
    std::vector<Entry*> buckets_;
    std::vector<std::unique_ptr<Entry[]>> blocks_;
    std::size_t used_in_block_ = block_size;
    Entry* free_ = nullptr;
    Entry* oldest_ = nullptr;
    Entry* newest_ = nullptr;
    Entry* next_to_collect_ = nullptr;
    std::size_t size_ = 0;
    std::size_t history_size_ = 0;
    bool needs_gc_ = false;
};

#endif
