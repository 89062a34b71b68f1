// The calls that 0.2.0 lacks. With its headers, they end the program: no seed that needs them runs there.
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

} // namespace later

#endif
