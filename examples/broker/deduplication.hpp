// Recognizes a producer's retry within the deduplication window, with one history for all queues.
//
// Invariant: an ID is live exactly while its message's write is pending. So a remembered ID proves that its message was
// accepted, and nothing that later happens to the message has to update the history.
#ifndef EXAMPLE_BROKER_DEDUPLICATION_HPP
#define EXAMPLE_BROKER_DEDUPLICATION_HPP

#include "queue.hpp"

#include <atomic>

namespace example {

class Deduplication {
  public:
    enum class Original { none, pending, stored };

    Deduplication(MessageStore& store, const qc_key& secret) : secret_(secret), history_(history_for(store.limits)) {
        store.load_keys([this](const std::vector<qc_record>& records, std::int64_t wall_clock) {
            history_.restore(records.data(), records.size(), wall_clock, Clock::now());
        });
    }

    /// For transient messages, whose IDs are never saved.
    Deduplication(const StoreLimits& limits, const qc_key& secret) : secret_(secret), history_(history_for(limits)) {}

    /// A message without an ID has no key, and is never a duplicate.
    std::optional<qc_key> key_of(const Queue& queue, const std::string& id) {
        if (id.empty()) return std::nullopt;
        const std::uint64_t scope[] = {queue.number, queue.first_sequence}; // IDs are unique per queue
        buffer_.assign(reinterpret_cast<const char*>(scope), sizeof scope).append(id);
        return queuecore::key_from_bytes(buffer_, secret_);
    }

    Original original_of(const std::optional<qc_key>& key) const {
        const qc_presence presence = key ? history_.find(*key, Clock::now()).before : QC_ABSENT;
        return presence == QC_ABSENT ? Original::none : presence == QC_LIVE ? Original::pending : Original::stored;
    }

    /// Call it when the message is submitted to the writer. Its window starts now.
    qc_entry begin_write(const qc_key& key) { return history_.insert(key, 0, Clock::now()).entry; }

    /// For a duplicate of a pending write: `confirm` gets the outcome of that write.
    void follow(const qc_key& key, Confirm confirm) { followers_.emplace(key, std::move(confirm)); }

    void end_write(const qc_key& key, qc_entry entry, Outcome outcome) {
        if (outcome == Outcome::stored) {
            history_.erase(entry); // remembers the ID until its window ends
            tell_waiting_copies(key);
        } else {
            history_.forget_key(key); // or the retry of a lost message would be confirmed
        }
        while (const auto follower = followers_.extract(key)) follower.mapped()(outcome);
    }

    /// Inserts alone would reclaim the memory of a burst too slowly.
    void on_timer() { history_.gc(Clock::now(), 1000); }

    /// For a message that has to wait, because that can outlast the window. The flag becomes true when another copy
    /// has been stored. It must not outlive this object.
    std::shared_ptr<const bool> watch(const qc_key& key) {
        std::weak_ptr<bool>& shared = watched_[key];
        if (const auto flag = shared.lock()) return flag;
        const std::shared_ptr<bool> flag(new bool(false), [this, key](const bool* is_stored) {
            if (!*is_stored) watched_.erase(key);
            delete is_stored;
        });
        shared = flag;
        return flag;
    }

    /// Call it once per filtered publish, because the history does not count the duplicates that find() reports.
    void count_duplicate() { duplicates_ += 1; }

    /// Any thread may call it.
    qc_history_stats stats() const {
        qc_history_stats stats = history_.stats();
        stats.duplicates += duplicates_;
        return stats;
    }

  private:
    using Clock = std::chrono::steady_clock;

    struct ByBytes {
        bool operator()(const qc_key& a, const qc_key& b) const { return std::memcmp(&a, &b, sizeof a) < 0; }
    };

    void tell_waiting_copies(const qc_key& key) {
        if (const auto watched = watched_.extract(key)) *watched.mapped().lock() = true;
    }

    static queuecore::ChronoHistory<> history_for(const StoreLimits& limits) {
        qc_history_options options{};
        options.max_remembered = limits.max_ids;
        return queuecore::ChronoHistory<>(limits.id_window, options);
    }

    const qc_key secret_;
    queuecore::ChronoHistory<> history_;
    std::map<qc_key, std::weak_ptr<bool>, ByBytes> watched_; // exactly the flags that are still false
    std::multimap<qc_key, Confirm, ByBytes> followers_;
    std::string buffer_;
    std::atomic<std::uint64_t> duplicates_{0};
};

} // namespace example

#endif
