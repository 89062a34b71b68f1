// The errors of the examples' store, and the log that they go to.
#ifndef EXAMPLE_STORE_ERRORS_HPP
#define EXAMPLE_STORE_ERRORS_HPP

#include <cstdio>
#include <format>
#include <stdexcept>
#include <string>
#include <string_view>

namespace example {

/// Unless it is one of the two kinds below, retrying will not help: the SQL is wrong, or the database is corrupt.
struct DatabaseError : std::runtime_error {
    using std::runtime_error::runtime_error;
};

/// The database is busy or full, or an I/O operation has failed. A later attempt may succeed.
struct TemporaryError : DatabaseError {
    using DatabaseError::DatabaseError;
};

/// The store will never accept this message, so a retry would only block the writes behind it.
struct Unstorable : DatabaseError {
    using DatabaseError::DatabaseError;
};

/// Follows each error that means that the file of a reference broker is corrupt.
inline constexpr const char* salvage_advice =
    "; stop the broker, and copy its readable messages to a new file with salvage.py (see \"A corrupt store\" in "
    "examples/store/README.md)";

/// Quotes text that a client may have chosen, such as a queue's name. It escapes control characters and invalid UTF-8, so
/// that the text can neither forge a line of the log nor control a terminal.
inline std::string for_log(std::string_view text) { return std::format("{:?}", text); }

/// Stands in for your logger. Any thread may call it.
inline void (*log_error)(const char* operation, const char* reason) = [](const char* operation, const char* reason) {
    std::fprintf(stderr, "%s failed: %s\n", operation, reason);
};

/// The same for something that is no failure, but needs attention.
inline void (*log_warning)(const std::string& text) = [](const std::string& text) { std::fprintf(stderr, "warning: %s\n", text.c_str()); };

} // namespace example

#endif
