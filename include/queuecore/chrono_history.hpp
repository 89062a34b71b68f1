// queuecore::ChronoHistory. Programs include <queuecore.hpp>.

#ifndef QUEUECORE_CHRONO_HISTORY_HPP
#define QUEUECORE_CHRONO_HISTORY_HPP

#include "history.hpp"

namespace queuecore {
inline namespace QUEUECORE_RELEASE {

/// A History whose methods also accept the types of <chrono>, as in `history.insert(key, value, Clock::now())` and
/// `history.set_window(1min)`. The clock must be monotonic. The times in records and statistics remain integers, in
/// nanoseconds since the clock's epoch.
template <typename V = std::uint64_t, typename Clock = std::chrono::steady_clock>
class ChronoHistory : public History<V> {
    using Base = History<V>;

  public:
    using Time = std::chrono::time_point<Clock, std::chrono::duration<std::int64_t, std::nano>>;
    using typename Base::Batch;
    using typename Base::Lookup;

    template <typename Rep, typename Period>
    explicit ChronoHistory(std::chrono::duration<Rep, Period> window, qc_history_options options = {}) : Base(window, options) {}

    using Base::insert;
    Lookup insert(const qc_key& key, V&& value, Time now) { return insert(key, std::move(value), count(now)); }
    Lookup insert(const qc_key& key, const V& value, Time now) { return insert(key, value, count(now)); }
    Lookup insert(const qc_key& key, V&& value, Time inserted_at, Time now) {
        return insert(key, std::move(value), count(inserted_at), count(now));
    }
    Lookup insert(const qc_key& key, const V& value, Time inserted_at, Time now) {
        return insert(key, value, count(inserted_at), count(now));
    }

    using Base::readmit;
    Lookup readmit(const qc_key& key, V&& value, Time inserted_at, Time now) {
        return readmit(key, std::move(value), count(inserted_at), count(now));
    }
    Lookup readmit(const qc_key& key, const V& value, Time inserted_at, Time now) {
        return readmit(key, value, count(inserted_at), count(now));
    }

    using Base::insert_batch;
    Batch insert_batch(const qc_key* keys, V* values, std::size_t size, Time now, Lookup* results) {
        return insert_batch(keys, values, size, count(now), results);
    }

    using Base::find;
    Lookup find(const qc_key& key, Time now) const { return find(key, count(now)); }

    using Base::original;
    template <typename Small = V>
    std::optional<Small> original(const qc_key& key, Time now) const {
        return Base::template original<Small>(key, count(now));
    }

    // old_now remains an integer, like the times in the records, because it may come from another clock.
    using Base::restore;
    void restore(const qc_record* records, std::size_t size, std::int64_t old_now, Time now) {
        restore(records, size, old_now, count(now));
    }

    using Base::gc;
    bool gc(Time now, std::size_t max) { return gc(count(now), max); }

    using Base::set_window;
    template <typename Rep, typename Period>
    void set_window(std::chrono::duration<Rep, Period> window) {
        set_window(detail::window_nanoseconds(window));
    }

  private:
    static std::int64_t count(Time time) noexcept { return time.time_since_epoch().count(); }
};

} // namespace QUEUECORE_RELEASE
} // namespace queuecore

#endif
