// The store of one queue. It may answer later, fail, stop early, or return a wrong page.
#ifndef QUEUECORE_TESTS_TRACE_STORE_HPP
#define QUEUECORE_TESTS_TRACE_STORE_HPP

#include "../harness/dice.hpp"
#include "../harness/page.hpp"
#include "events.hpp"
#include "messages.hpp"
#include <queuecore.h>

#include <algorithm>
#include <map>
#include <optional>
#include <vector>

class Store {
  public:
    static constexpr int disk_error = 5;

    Store(int queue, Dice& dice, Events& events) : queue_(queue), dice_(dice), events_(events) {}

    qc_store functions() { return {sizeof(qc_store), this, fetch, discard}; }

    bool is_reading() const { return started_.has_value(); }

    // The page of the read in progress, if there is one.
    std::optional<std::vector<qc_message>> finish_read() {
        if (!started_) return std::nullopt;
        const Read read = *started_;
        started_.reset();
        // The store may have read its page before the latest deletions, or after them.
        return dice_.one_in(2) ? early_page_ : load(read);
    }

    void delete_all_except(const Sequences& in_flight, const Sequences& uncommitted) {
        for (auto next = sizes.begin(); next != sizes.end();) {
            const bool stays = contains(in_flight, next->first) || contains(uncommitted, next->first);
            next = stays ? std::next(next) : sizes.erase(next);
        }
    }

    // The size of each message, by its sequence.
    std::map<std::uint64_t, std::uint32_t> sizes;

  private:
    struct Read {
        std::uint64_t first, last, max_messages, max_bytes;
    };

    std::vector<qc_message> load(const Read& read) {
        Page correct(read.max_messages, read.max_bytes);
        for (auto next = sizes.lower_bound(read.first); next != sizes.end() && next->first <= read.last; ++next) {
            const auto [sequence, size] = *next;
            const std::uint32_t redeliveries = counts_redeliveries_ && sequence % 7 == 0 ? 1 : 0;
            if (!correct.add({sequence, sequence, size, redeliveries})) break;
        }
        std::vector<qc_message> page = std::move(correct.messages);
        if (is_unreliable_ && dice_.one_in(8)) page.resize((page.size() + 1) / 2);
        if (is_unreliable_ && dice_.one_in(20)) std::reverse(page.begin(), page.end());
        return page;
    }

    static int fetch(void* context, std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                     qc_message* out, std::size_t* count) {
        Store& store = *static_cast<Store*>(context);
        store.events_.add(
            "fetch", {{"queue", store.queue_}, {"first", first}, {"last", last}, {"max_messages", max_messages}, {"max_bytes", max_bytes}});
        if (store.is_unreliable_ && store.dice_.one_in(5)) return disk_error;
        const Read read{first, last, max_messages, max_bytes};
        const std::vector<qc_message> page = store.load(read);
        if (store.is_async_ && !store.dice_.one_in(4)) {
            store.started_ = read;
            store.early_page_ = page;
            *count = QC_FETCH_STARTED;
        } else {
            std::copy(page.begin(), page.end(), out);
            *count = page.size();
        }
        return 0;
    }

    static void discard(void* context, const qc_message* message) {
        Store& store = *static_cast<Store*>(context);
        store.events_.add("discard", {{"queue", store.queue_}, {"sequence", message->sequence}});
    }

    const int queue_;
    Dice& dice_;
    Events& events_;
    const bool is_async_ = dice_.one_in(3);
    const bool is_unreliable_ = dice_.one_in(6);
    const bool counts_redeliveries_ = dice_.one_in(3);
    std::optional<Read> started_;
    std::vector<qc_message> early_page_;
};

#endif
