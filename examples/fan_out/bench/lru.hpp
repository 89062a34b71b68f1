// The baseline "LRU": positions in logs, one LRU cache of single messages, and coalesced reads.
#ifndef QUEUECORE_BENCHES_FAN_OUT_LRU_HPP
#define QUEUECORE_BENCHES_FAN_OUT_LRU_HPP

#include "baseline.hpp"

#include <list>

class Lru final : public Baseline {
  public:
    using Baseline::Baseline;

    void append(int log, long sequence, const Body& body) override {
        insert({log, sequence}, body);
        serve_range(log, sequence, sequence + 1);
    }

    void trim(int log) override {
        const Key end{log, world_.logs[log].first_needed};
        for (auto entry = entries_.lower_bound({log, 0}); entry != entries_.end() && entry->first < end;) erase(entry++);
    }

  private:
    static constexpr long entry_bytes = 128;
    using Key = std::pair<int, long>;
    struct Entry {
        Body body; // null during its read
        std::list<Key>::iterator place;
    };

    Body take(int c, long sequence) override {
        const auto found = entries_.find({world_.clients[c].log, sequence});
        if (found == entries_.end() || !found->second.body) return nullptr;
        order_.splice(order_.end(), order_, found->second.place);
        return found->second.body;
    }

    void start_read(int c) override {
        const int log = world_.clients[c].log;
        const long first = world_.clients[c].received + 1;
        const auto next = entries_.lower_bound({log, first});
        const long last = next != entries_.end() && next->first.first == log ? next->first.second - 1 : world_.logs[log].last;
        end_wait(c);
        if (last < first || world_.clients[c].credit() == 0) return; // another subscriber's read covers it
        const long end = read(c, last, [this, log, first](const std::vector<Body>& rows) {
            long sequence = first;
            for (const Body& body : rows) insert({log, sequence++}, body);
            serve_range(log, first, sequence);
        });
        for (long sequence = first; sequence <= end; ++sequence) entries_.try_emplace({log, sequence});
    }

    bool evict() override {
        if (order_.empty()) return false;
        erase(entries_.find(order_.front()));
        return true;
    }

    void serve_range(int log, long first, long end) {
        for (const int c : world_.logs[log].clients) {
            if (const long next = world_.clients[c].received + 1; next >= first && next < end) serve(c);
        }
    }

    void insert(Key key, const Body& body) {
        memory_.increase(entry_bytes);
        entries_[key] = {body, order_.insert(order_.end(), key)};
    }

    void erase(std::map<Key, Entry>::iterator entry) {
        memory_.decrease(entry_bytes);
        order_.erase(entry->second.place);
        entries_.erase(entry);
    }

    std::map<Key, Entry> entries_;
    std::list<Key> order_;
};

#endif
