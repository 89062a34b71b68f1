// The maps that the benchmark compares. Each has the same three functions:
//
//   insert   checks for a duplicate, inserts, and cleans up a little
//   erase    acknowledges a message
//   name
#pragma once

#include "../../cpp-example/history/blazingmq_map.hpp"

#include <queuecore.hpp>

#include <deque>
#include <stdexcept>
#include <unordered_map>
#include <utility>

#if __has_include(<boost/unordered/unordered_flat_map.hpp>)
#include <boost/unordered/unordered_flat_map.hpp>
#define HAS_BOOST_FLAT_MAP 1
#endif

inline bool operator==(const qc_key& a, const qc_key& b) { return std::memcmp(&a, &b, sizeof a) == 0; }

inline void require(bool condition) {
    if (!condition) throw std::logic_error("a new key was rejected");
}

class Queuecore {
  public:
    using Entry = qc_entry;
    static constexpr const char* name = "queuecore";

    explicit Queuecore(std::int64_t window) {
        auto options = queuecore::detail::sized<qc_history_options>();
        options.hash_seed = 1;  // gives `time_inserts` identical histories
        queuecore::detail::check(qc_history_create(window, &options, &history_));
    }
    Queuecore(const Queuecore&) = delete;
    Queuecore& operator=(const Queuecore&) = delete;
    ~Queuecore() { qc_history_destroy(history_); }

    Entry insert(const qc_key& key, std::int64_t now) {
        qc_lookup result;
        require(qc_history_insert(history_, &key, 1, now, now, &result) == QC_OK && result.before == QC_ABSENT);
        return result.entry;
    }
    void erase(Entry entry, std::int64_t) { qc_history_erase(history_, entry); }
    void prefetch(const qc_key& key) { qc_history_prefetch(history_, &key); }
    void restore(const qc_record* records, std::size_t count, std::int64_t now) {
        require(qc_history_restore(history_, records, count, now, now) == QC_OK);
    }

    void insert_batch(const qc_key* keys, std::size_t count, std::int64_t now, Entry* entries) {
        qc_lookup results[64];
        std::size_t done = 0;
        require(qc_history_insert_batch(history_, keys, nullptr, count, now, results, &done) == QC_OK);
        for (std::size_t i = 0; i < count; ++i) entries[i] = results[i].entry;
    }
    void erase_batch(const Entry* entries, std::size_t count) {
        std::size_t done = 0;
        qc_history_erase_batch(history_, entries, count, &done);
    }
    bool gc(std::int64_t now) {
        int more = 0;
        qc_history_gc(history_, now, 1000, nullptr, &more);
        return more != 0;
    }
    qc_history_stats stats() const {
        auto stats = queuecore::detail::sized<qc_history_stats>();
        qc_history_get_stats(history_, &stats);
        return stats;
    }

  private:
    qc_history* history_ = nullptr;
};

class Blazingmq {
  public:
    using Map = BlazingmqMap<qc_key, std::uint64_t>;
    using Entry = Map::Entry*;
    static constexpr const char* name = "BlazingMQ's map";

    explicit Blazingmq(std::int64_t window) : map_(window) {}

    Entry insert(const qc_key& key, std::int64_t now) {
        // The broker calls gc() from a timer, and inserts collect whatever that call leaves.
        if (++inserted_ % 1000 == 0) map_.gc(now, 1000);
        require(!map_.is_in_history(key));
        return map_.insert(key, 1, now).first;
    }
    void erase(Entry entry, std::int64_t now) { map_.erase(entry, now); }

  private:
    Map map_;
    std::uint64_t inserted_ = 0;
};

// A hand-written history on a plain hash map, with a FIFO of keys by age and a flag for live messages.
template <typename Map>
class Plain {
  public:
    using Entry = qc_key;

    explicit Plain(std::int64_t window) : window_(window) {}

    Entry insert(const qc_key& key, std::int64_t now) {
        for (int i = 0; i < 4 && !by_age_.empty() && now - by_age_.front().second >= window_; ++i) {
            map_.erase(by_age_.front().first);
            by_age_.pop_front();
        }
        require(map_.emplace(key, true).second);
        by_age_.emplace_back(key, now);
        return key;
    }
    void erase(const Entry& key, std::int64_t) { map_.find(key)->second = false; }

  private:
    Map map_;
    std::deque<std::pair<qc_key, std::int64_t>> by_age_;
    std::int64_t window_;
};

struct Hash {
    using is_avalanching = void;
    std::size_t operator()(const qc_key& key) const {
        __extension__ using Wide = unsigned __int128;
        std::uint64_t half[2];
        std::memcpy(half, &key, sizeof half);
        const Wide product = static_cast<Wide>(half[0] ^ 0x9e3779b97f4a7c15U) * (half[1] ^ 0xd1b54a32d192ed03U);
        return static_cast<std::size_t>(product) ^ static_cast<std::size_t>(product >> 64U);
    }
};

struct StdMap : Plain<std::unordered_map<qc_key, bool, Hash>> {
    using Plain::Plain;
    static constexpr const char* name = "std::unordered_map";
};

#ifdef HAS_BOOST_FLAT_MAP
struct BoostMap : Plain<boost::unordered_flat_map<qc_key, bool, Hash>> {
    using Plain::Plain;
    static constexpr const char* name = "boost::unordered_flat_map";
};
#endif

// The same design on hashbrown, implemented in hashbrown.rs.
struct HashbrownHistory;
extern "C" {
HashbrownHistory* hashbrown_new(std::int64_t window);
void hashbrown_free(HashbrownHistory* history);
bool hashbrown_insert(HashbrownHistory* history, const qc_key* key, std::int64_t now);
void hashbrown_erase(HashbrownHistory* history, const qc_key* key);
}

class Hashbrown {
  public:
    using Entry = qc_key;
    static constexpr const char* name = "hashbrown";

    explicit Hashbrown(std::int64_t window) : history_(hashbrown_new(window)) {}
    Hashbrown(const Hashbrown&) = delete;
    Hashbrown& operator=(const Hashbrown&) = delete;
    ~Hashbrown() { hashbrown_free(history_); }

    Entry insert(const qc_key& key, std::int64_t now) {
        require(hashbrown_insert(history_, &key, now));
        return key;
    }
    void erase(const Entry& key, std::int64_t) { hashbrown_erase(history_, &key); }

  private:
    HashbrownHistory* history_;
};
