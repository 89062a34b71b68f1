// queuecore::History. Programs include <queuecore.hpp>.

#ifndef QUEUECORE_HISTORY_HPP
#define QUEUECORE_HISTORY_HPP

#include "common.hpp"

#include <optional>
#include <string_view>

namespace queuecore {
inline namespace QUEUECORE_RELEASE {

/// Derives a key from an ID of any length. The result is the same in all versions and on all CPUs. `secret` is 16
/// random bytes that clients never see; keep it for as long as the keys.
///
/// If IDs are unique only per queue, first hash the queue's name, and use the result as the secret for its IDs. Repeat
/// that with the producer's name if they are unique only per producer. Do not deduplicate messages without an ID, or
/// they would all be duplicates of the first.
inline qc_key key_from_bytes(std::string_view id, const qc_key& secret) {
    qc_key key;
    detail::check(qc_key_from_bytes(id.data(), id.size(), &secret, &key));
    return key;
}

namespace detail {

// Converts a window to nanoseconds. A negative or NaN duration becomes -1, which the library rejects, and a very long
// one is capped so that it does not overflow.
inline std::int64_t window_nanoseconds(std::chrono::duration<long double, std::nano> window) noexcept {
    return static_cast<std::int64_t>(window.count() >= 0 ? std::min(window.count(), 9e18L) : -1);
}

} // namespace detail

/// A map of live messages, each with a value of type V, that remembers erased ones for a time window. Times are in
/// nanoseconds; ChronoHistory also accepts time points and durations. To deduplicate publishes, use a Deduplicator,
/// which is built on this map and also handles pending writes, clocks and restarts.
///
/// V is any movable type. Small trivial types are stored in the history itself. Others are allocated with `new`, so
/// they bypass the allocator in the options and do not appear in the statistics. Their destructors must not use the
/// history.
///
/// Only one thread at a time may use a history, except for stats(). A history that was moved from can be assigned to or
/// destroyed; other calls throw, or find no message.
template <typename V = std::uint64_t>
class History {
    static constexpr bool is_inline = std::is_trivially_copyable_v<V> && std::is_default_constructible_v<V> && sizeof(V) <= 8;

  public:
    // A reference to the value, or a copy of a small one.
    using Reference = std::conditional_t<is_inline, const V, V&>;

    /// The result of a lookup or an insert.
    struct Lookup {
        qc_entry entry = 0;              // The live message with this key, old or new, or 0 if there is none.
        qc_presence before = QC_ABSENT;  // What the history knew of the key before the call.
        bool added = false;

        /// Returns whether the key was live or remembered, so that nothing was added.
        bool is_duplicate() const noexcept { return !added && before != QC_ABSENT; }
        /// Returns whether the key is a duplicate of a message that is still live. If you erase each key when its write
        /// commits, that write may yet fail, so do not confirm the duplicate until it has its outcome.
        bool is_original_live() const noexcept { return before == QC_LIVE; }
        /// After an insert, returns whether the message is not a duplicate but was refused because of `max_live`. The
        /// producer may send it again.
        bool is_full() const noexcept { return !added && before == QC_ABSENT; }
    };

    /// Creates a history that remembers keys for `window_ns` after their insertion, or with 0, only while they are
    /// live.
    ///
    /// Throws std::invalid_argument if `options.remember_values` is set and V is not a trivial type of at most 8 bytes,
    /// because erase() destroys any other value.
    explicit History(std::int64_t window_ns, qc_history_options options = {}) {
        if (options.remember_values != 0 && !is_inline) {
            throw std::invalid_argument("remember_values needs a trivial value type of at most 8 bytes");
        }
        options = detail::sized(options);
        qc_history* history = nullptr;
        detail::check(qc_history_create(window_ns, &options, &history));
        history_.reset(history);
    }
    /// Creates a history whose window is any duration, as in `History<V> history{5min}`.
    template <typename Rep, typename Period>
    explicit History(std::chrono::duration<Rep, Period> window, qc_history_options options = {})
        : History(detail::window_nanoseconds(window), options) {}
    History(History&&) noexcept = default;
    History& operator=(History&& other) noexcept {
        // Destroy the old values last, because one of them may own `other`.
        History old(std::move(other));
        history_.swap(old.history_);
        return *this;
    }
    ~History() { destroy_values(); }

    /// Adds a message, unless its key is a duplicate or the history has `max_live` live messages. The result tells
    /// which was the case. If a value that you have moved in is not added, it is moved back, provided that V is
    /// move-assignable.
    Lookup insert(const qc_key& key, V&& value, std::int64_t now) { return insert(key, std::move(value), now, now); }
    Lookup insert(const qc_key& key, const V& value, std::int64_t now) { return insert(key, V(value), now, now); }
    /// Adds a message like the other overloads, with a window that starts at `inserted_at` if that is before `now`.
    Lookup insert(const qc_key& key, V&& value, std::int64_t inserted_at, std::int64_t now) {
        return add(qc_history_insert, key, value, inserted_at, now);
    }
    Lookup insert(const qc_key& key, const V& value, std::int64_t inserted_at, std::int64_t now) {
        return insert(key, V(value), inserted_at, now);
    }
    /// Adds a message like insert(), except that a remembered key becomes live again. Use it at replicas and during
    /// recovery.
    Lookup readmit(const qc_key& key, V&& value, std::int64_t inserted_at, std::int64_t now) {
        return add(qc_history_readmit, key, value, inserted_at, now);
    }
    Lookup readmit(const qc_key& key, const V& value, std::int64_t inserted_at, std::int64_t now) {
        return readmit(key, V(value), inserted_at, now);
    }

    /// Ends a key's live phase, and destroys its value. The key is then remembered until its window ends, or until the
    /// next cleanup if it has ended already. A live key never expires, so erase or forget every one.
    ///
    /// We recommend erasing a key when its message's write commits. A live key then means that a duplicate has to wait
    /// for that write, and a remembered one that you can confirm the duplicate.
    ///
    /// To detect a retry for as long as its original is queued, erase the key instead when the message is acknowledged,
    /// expires, is dropped or is dead-lettered. You must then track pending writes separately, or a duplicate would
    /// wait until its original has been consumed.
    ///
    /// Returns false if the key is not live, or the entry is from another history.
    bool erase(qc_entry entry) { return end(qc_history_erase, entry); }
    // Removes a live message without remembering it. Returns false if it is not live.
    bool forget(qc_entry entry) { return end(qc_history_forget, entry); }
    // Removes a key, live or remembered, so that a retry is accepted. Call it when a message's write has failed. It
    // works even if the key has been erased or purged meanwhile. If you have saved the key, delete it from your store
    // too, or it returns after a restart. Returns false if the key is unknown.
    bool forget_key(const qc_key& key) {
        qc_lookup known;
        detail::check(qc_history_forget_key(history_.get(), &key, &known));
        if (known.before == QC_LIVE) destroy(known.value);
        return known.before != QC_ABSENT;
    }
    /// Erases up to `max` live messages, oldest first, for a queue that is purged. Start with a `position` of 0, and
    /// repeat the call until it returns false. You may make other calls in between, and messages that are inserted
    /// after the first call stay live.
    bool purge(std::uint64_t& position, std::size_t max) {
        qc_record record;
        std::size_t count = 1;
        for (std::size_t i = 0; i < max && count != 0; ++i) {
            detail::check(qc_history_purge(history_.get(), &position, &record, 1, &count));
            if (count != 0) destroy(record.value);
        }
        return count != 0;
    }

    /// Starts to load the cache line that insert() or find() needs for this key. Call it early, and do other work in
    /// between.
    void prefetch(const qc_key& key) const { detail::check(qc_history_prefetch(history_.get(), &key)); }
    /// Looks up a key. Call it before a producer waits for memory, because the key could expire during that wait. If
    /// `now` is QC_NO_TIME, an expired key is found too, until a cleanup has removed it.
    Lookup find(const qc_key& key, std::int64_t now) const {
        qc_lookup found;
        detail::check(qc_history_find(history_.get(), &key, now, &found));
        return {found.entry, found.before, false};
    }
    /// Returns the value of a live message. Throws an Error with QC_ERR_NOT_FOUND if the entry is not live.
    Reference operator[](qc_entry entry) const { return load(get(entry).value); }
    /// Returns the value of the live or remembered message of which a key is a duplicate, or nothing if it is not a
    /// duplicate. Without `options.remember_values`, all bytes of a remembered value are 0.
    template <typename Small = V>
    std::optional<Small> original(const qc_key& key, std::int64_t now) const {
        static_assert(History<Small>::is_inline, "only trivial values of at most 8 bytes can be remembered");
        qc_lookup found;
        detail::check(qc_history_find(history_.get(), &key, now, &found));
        if (found.before == QC_ABSENT) return std::nullopt;
        return load(found.value);
    }

    /// The result of a batch call: how many messages it has processed, and why it has stopped.
    struct Batch {
        std::size_t done = 0;
        qc_status status = QC_OK; // QC_OK, or else QC_ERR_FULL, QC_ERR_NO_MEMORY or QC_ERR_NOT_FOUND.
    };
    /// Adds messages in order, in about half the time of single calls, and moves the values of those that it adds. If
    /// it stops early, the remaining `results` have `added` set to false.
    Batch insert_batch(const qc_key* keys, V* values, std::size_t count, std::int64_t now, Lookup* results) {
        std::vector<Stored> owners(count);
        std::vector<std::uint64_t> stored(count);
        std::vector<qc_lookup> found(count);
        std::size_t moved = 0;
        try {
            for (; moved < count; ++moved) {
                owners[moved].take(std::move(values[moved]));
                stored[moved] = owners[moved].bits;
            }
        } catch (...) {
            for (std::size_t i = 0; i < moved; ++i) owners[i].move_back(values[i]);
            throw;
        }
        Batch batch;
        batch.status = qc_history_insert_batch(history_.get(), keys, stored.data(), count, now, found.data(), &batch.done);
        for (std::size_t i = 0; i < count; ++i) {
            results[i] = i < batch.done ? Lookup{found[i].entry, found[i].before, found[i].before == QC_ABSENT} : Lookup{};
            if (results[i].added) owners[i].release();
        }
        for (std::size_t i = 0; i < count; ++i) owners[i].move_back(values[i]);
        return checked(batch);
    }
    /// Erases messages in order, and stops at the first one that is not live.
    Batch erase_batch(const qc_entry* entries, std::size_t count) {
        Batch batch;
        if constexpr (is_inline) {
            batch.status = qc_history_erase_batch(history_.get(), entries, count, &batch.done);
        } else {
            while (batch.done < count && erase(entries[batch.done])) ++batch.done;
            if (batch.done < count) batch.status = QC_ERR_NOT_FOUND;
        }
        return checked(batch);
    }

    /// Returns the live message that follows `entry` in insertion order, or 0 at the end. Pass 0 to get the first one.
    qc_entry next(qc_entry entry = 0) const { return qc_history_next(history_.get(), entry); }
    /// Returns the key, time and entry of a live message. Throws an Error with QC_ERR_NOT_FOUND if the entry is not
    /// live.
    qc_record get(qc_entry entry) const {
        qc_record record;
        detail::check(qc_history_get(history_.get(), entry, &record));
        return record;
    }
    /// Calls `visit(const qc_record&, const V* value)` for up to `max` live and remembered messages, in insertion
    /// order. The value of a remembered message is null. Start with a `position` of 0, and repeat the call until it
    /// returns false. If `visit` throws, the next call begins with the same message.
    ///
    /// The scan also visits messages that are inserted meanwhile, so under traffic it may never end. To take a
    /// snapshot, add up `live` and `remembered` from stats() before the first call, and stop after that many messages,
    /// because those come first. Do not call readmit() or restore() during the scan, since they can move a remembered
    /// key to the end.
    ///
    /// Leave the records of unfinished writes out of a snapshot or a replica. Otherwise, the retry of a message that
    /// was never stored counts as a duplicate there.
    template <typename Visit>
    bool scan(std::uint64_t& position, std::size_t max, Visit visit) const {
        std::size_t visited = 0;
        // Fetch one record at a time, because `visit` may change the messages that follow.
        for (; visited < max; ++visited) {
            qc_record record;
            std::uint64_t after = position;
            std::size_t count = 0;
            detail::check(qc_history_scan(history_.get(), &after, &record, 1, &count));
            if (count == 0) break;
            if (record.entry == 0) {
                visit(static_cast<const qc_record&>(record), static_cast<const V*>(nullptr));
            } else {
                Reference value = load(record.value);
                visit(static_cast<const qc_record&>(record), static_cast<const V*>(std::addressof(value)));
            }
            position = after;
        }
        return visited > 0;
    }
    /// Remembers the keys of records from scan() for the rest of their windows; see qc_history_restore(). `old_now` is
    /// the current time on the clock of the records.
    void restore(const qc_record* records, std::size_t count, std::int64_t old_now, std::int64_t now) {
        detail::check(qc_history_restore(history_.get(), records, count, old_now, now));
    }

    // Visits up to `max` old records, removes expired keys, and returns whether there are more. Call it from a timer on
    // every history, because occasional inserts remove too few keys after a burst. Repeat the call until it returns
    // false or a few milliseconds have passed, since one call per tick falls behind too.
    bool gc(std::int64_t now, std::size_t max) {
        int more = 0;
        detail::check(qc_history_gc(history_.get(), now, max, nullptr, &more));
        return more != 0;
    }
    /// Removes all messages, live and remembered. It destroys all values that were allocated with `new` at once,
    /// whereas purge() does that in batches. Delete your saved keys too, or they return after a restart.
    void clear() {
        destroy_values();
        detail::check(qc_history_clear(history_.get()));
    }
    void set_window(std::int64_t window_ns) { detail::check(qc_history_set_window(history_.get(), window_ns)); }
    /// Returns the history's statistics. Any thread may call it, even while another one is using the history.
    qc_history_stats stats() const {
        auto stats = detail::sized<qc_history_stats>();
        detail::check(qc_history_get_stats(history_.get(), &stats));
        return stats;
    }
    qc_history* c_ptr() const noexcept { return history_.get(); }

  private:
    // A value as the history stores it: the value itself, or its address.
    struct Stored {
        std::uint64_t bits = 0;

        Stored() = default;
        Stored(const Stored&) = delete;
        ~Stored() { destroy(bits); }

        void take(V&& value) {
            if constexpr (is_inline) {
                std::memcpy(&bits, std::addressof(value), sizeof value);
            } else {
                bits = reinterpret_cast<std::uintptr_t>(new V(std::move(value)));
            }
        }
        // Transfers ownership of the value to the history.
        void release() { bits = 0; }
        // Moves the value back to the caller, unless the history has taken it over.
        void move_back(V& value) {
            if constexpr (!is_inline && std::is_move_assignable_v<V>) {
                if (bits != 0) value = std::move(load(bits));
            }
        }
    };
    static Reference load(std::uint64_t stored) {
        if constexpr (is_inline) {
            V value;
            std::memcpy(static_cast<void*>(std::addressof(value)), &stored, sizeof value);
            return value; // NOLINT(clang-analyzer-core.uninitialized.UndefReturn): memcpy has initialized it
        } else {
            return *reinterpret_cast<V*>(static_cast<std::uintptr_t>(stored));
        }
    }
    static void destroy(std::uint64_t stored) noexcept {
        if constexpr (!is_inline) delete reinterpret_cast<V*>(static_cast<std::uintptr_t>(stored));
    }

    template <typename Insert>
    Lookup add(Insert function, const qc_key& key, V& value, std::int64_t inserted_at, std::int64_t now) {
        Stored stored;
        stored.take(std::move(value));
        qc_lookup found{};
        const qc_status status = function(history_.get(), &key, stored.bits, inserted_at, now, &found);
        const bool added = status == QC_OK && found.entry != 0 && found.before != QC_LIVE;
        if (added) stored.release();
        stored.move_back(value);
        if (!detail::check_unless(QC_ERR_FULL, status)) return {};
        return {found.entry, found.before, added};
    }

    template <typename End>
    bool end(End function, qc_entry entry) {
        if constexpr (is_inline) {
            return detail::check_unless(QC_ERR_NOT_FOUND, function(history_.get(), entry));
        } else {
            qc_record record;
            if (!detail::check_unless(QC_ERR_NOT_FOUND, qc_history_get(history_.get(), entry, &record))) return false;
            detail::check(function(history_.get(), entry));
            destroy(record.value);
            return true;
        }
    }

    static Batch checked(Batch batch) {
        if (batch.status != QC_ERR_FULL && batch.status != QC_ERR_NO_MEMORY && batch.status != QC_ERR_NOT_FOUND) {
            detail::check(batch.status);
        }
        return batch;
    }

    void destroy_values() noexcept {
        if constexpr (!is_inline) {
            qc_record record;
            for (qc_entry entry = history_ ? next() : 0; entry != 0; entry = next(entry)) {
                if (qc_history_get(history_.get(), entry, &record) == QC_OK) destroy(record.value);
            }
        }
    }

    std::unique_ptr<qc_history, detail::Destroy<qc_history_destroy>> history_;
};

} // namespace QUEUECORE_RELEASE
} // namespace queuecore

#endif
