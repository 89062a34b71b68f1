// The calls that early releases lack. With their headers, they end the program: no seed that needs them runs there.
#ifndef QUEUECORE_TESTS_COMPAT_LATER_CALLS_HPP
#define QUEUECORE_TESTS_COMPAT_LATER_CALLS_HPP

#include "../harness/units.hpp"
#include <queuecore.hpp>

#include <cstdlib>
#include <vector>

namespace later {

#if QC_VERSION >= (2 << 8 | 1)

constexpr bool is_available = true;

inline void set_hard_limit(qc_cursor_options& options) { options.hard_limit = 1; }
inline void tick(queuecore::Usage& usage) { usage.tick(); }
inline Bytes evict(queuecore::Cursor& cursor, Bytes bytes) { return cursor.evict(bytes); }
inline std::size_t fetch_started() { return QC_FETCH_STARTED; }
inline void fetched(queuecore::Cursor& cursor, const std::vector<qc_message>& page) { cursor.fetched(page.data(), page.size()); }

inline bool reserve_and_push(queuecore::Usage& usage, queuecore::Cursor& cursor, const qc_message& message) {
    queuecore::Reservation bytes = usage.try_acquire(message.size_bytes);
    return bytes ? cursor.push_reserved(message, bytes, /*is_open=*/true) : cursor.push(message, /*is_open=*/true);
}

#else

constexpr bool is_available = false;

inline void set_hard_limit(qc_cursor_options&) { std::abort(); }
inline void tick(queuecore::Usage&) { std::abort(); }
inline Bytes evict(queuecore::Cursor&, Bytes) { std::abort(); }
inline std::size_t fetch_started() { std::abort(); }
inline void fetched(queuecore::Cursor&, const std::vector<qc_message>&) { std::abort(); }
inline bool reserve_and_push(queuecore::Usage&, queuecore::Cursor&, const qc_message&) { std::abort(); }

#endif

#if QC_VERSION >= (2 << 8 | 8)

constexpr bool has_recommended_setup = true;

inline void set_max_reads(queuecore::Group& group, Count max_reads) { group.set_max_reads(max_reads); }
inline void read_ahead(queuecore::Group& group, qc_queue_id queue) { group.set_read_ahead(queue, true); }

inline void release_under_pressure(queuecore::Group& group, qc_queue_id queue, Count sequence, int percent) {
    if (group.usage(queue)->is_under_pressure(percent)) group.release_body(queue, sequence);
}

#else

constexpr bool has_recommended_setup = false;

#if QC_VERSION >= (2 << 8 | 4) // the first release with groups
inline void set_max_reads(queuecore::Group&, Count) { std::abort(); }
inline void read_ahead(queuecore::Group&, qc_queue_id) { std::abort(); }
inline void release_under_pressure(queuecore::Group&, qc_queue_id, Count, int) { std::abort(); }
#endif

#endif

} // namespace later

#endif
