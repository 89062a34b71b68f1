// Adapts the two benchmarked maps to the calls that the broker makes.
#pragma once

#include "../../../cpp-example/history/blazingmq_map.hpp"

#include <bmqc_orderedhashmapwithhistory.h>

#include <malloc.h>

#include <array>
#include <cstdlib>

using Key = std::array<std::uint64_t, 2>;
using Value = std::array<std::uint64_t, 2>; // the size of a shared_ptr

constexpr int gc_batch = 1000;       // as in the broker
constexpr std::int64_t gap = 10'000; // 100,000 messages a second

inline void check(bool is_true) {
    if (!is_true) std::abort();
}

struct DropIn {
    static constexpr const char* name = "drop-in";

    struct Allocator : BloombergLP::bslma::Allocator {
        std::size_t bytes = 0;
        std::size_t allocations = 0;
        void* allocate(std::size_t size) override {
            void* block = std::malloc(size);
            check(block != nullptr);
            bytes += malloc_usable_size(block);
            ++allocations;
            return block;
        }
        void deallocate(void* block) override {
            bytes -= malloc_usable_size(block);
            std::free(block);
        }
    };

    explicit DropIn(std::int64_t window) : map(window, &allocator) {}
    void insert(const Key& key, std::int64_t now) {
        check(!map.isInHistory(key));
        map.insert(std::pair<const Key, Value>(key, Value()), now);
    }
    void relay(const Key& key) {
        check(map.find(key) == map.end());
        map.insert(std::pair<const Key, Value>(key, Value()), 0);
    }
    void acknowledge(const Key& key, std::int64_t) { map.erase(map.find(key)); }
    void gc(std::int64_t now) { map.gc(now, gc_batch); }
    void clear() { map.clear(); }
    std::size_t bytes() const { return allocator.bytes; }
    std::size_t entries() const { return map.size() + map.historySize(); }

    Allocator allocator;
    BloombergLP::bmqc::OrderedHashMapWithHistory<Key, Value> map;
};

struct Reimplementation {
    static constexpr const char* name = "reimplementation";

    explicit Reimplementation(std::int64_t window) : map(window) {}
    void insert(const Key& key, std::int64_t now) {
        check(!map.is_in_history(key));
        map.insert(key, Value(), now);
    }
    void relay(const Key& key) {
        check(map.find(key) == nullptr);
        map.insert(key, Value(), 0);
    }
    void acknowledge(const Key& key, std::int64_t now) { map.erase(map.find(key), now); }
    void gc(std::int64_t now) { map.gc(now, gc_batch); }
    void clear() { map.clear(); }
    std::size_t bytes() const { return map.bytes(); }
    std::size_t entries() const { return map.size() + map.history_size(); }

    BlazingmqMap<Key, Value> map;
};

inline std::uint64_t mix(std::uint64_t x) {
    x = (x ^ (x >> 30U)) * 0xbf58476d1ce4e5b9U;
    x = (x ^ (x >> 27U)) * 0x94d049bb133111ebU;
    return x ^ (x >> 31U);
}

inline Key make_key(std::uint64_t number) { return {mix(number + 1), mix(~number)}; }
