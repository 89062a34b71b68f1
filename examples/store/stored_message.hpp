// Reads messages so that a large body is loaded only if it fits its page. Otherwise, the row that ends a page would be
// loaded, discarded and loaded again, which can double the bytes that a backlog takes to read.
#ifndef EXAMPLE_STORE_STORED_MESSAGE_HPP
#define EXAMPLE_STORE_STORED_MESSAGE_HPP

#include "message.hpp"
#include "sqlite.hpp"

namespace example {

/// The current row of a query.
class StoredMessage {
  public:
    /// Calls `on_message(key, message)` for the rows from `first` to `last`, for as long as that returns true.
    template <typename OnMessage>
    static void select(Sqlite& connection, std::uint64_t first, std::uint64_t last, std::uint64_t page_bytes, const OnMessage& on_message) {
        // SQLite loads all columns of a result, but finds a length without loading the blob. A small body is part of the
        // result, because it can waste little of a page, and a second query for each would cost more.
        const auto on_row = [&](const Sqlite::Row& row) { return on_message(row.number(0), StoredMessage(connection, row)); };
        connection.query("SELECT key, id, iif(length(body) > ?, length(body), body) FROM messages"
                         " WHERE key BETWEEN ? AND ? ORDER BY key",
                         on_row, page_bytes / 16, first, last);
    }

    /// What size_of() will return for its body.
    std::uint64_t size() const { return size_of(message_) + missing_bytes_; }

    /// Loads the message. Page::add() converts its argument only if the page has room for it.
    operator Body() const {
        if (missing_bytes_ == 0) return message_;
        Body whole;
        const auto on_row = [&](const Sqlite::Row& row) {
            whole = make_body(message_->id, row.bytes(0));
            return false;
        };
        // The first query is still running, so this one has the same snapshot, and finds even a row that was just deleted.
        connection_.query("SELECT body FROM messages WHERE key = ?", on_row, row_.number(0));
        if (!whole) throw DatabaseError(std::string("a message cannot be found by its key") + salvage_advice);
        return whole;
    }

  private:
    StoredMessage(Sqlite& connection, const Sqlite::Row& row)
        : connection_(connection), row_(row), missing_bytes_(row.is_number(2) ? row.number(2) : 0),
          message_(make_body(row.bytes(1), missing_bytes_ > 0 ? std::string() : row.bytes(2))) {}

    Sqlite& connection_;
    const Sqlite::Row& row_;
    const std::uint64_t missing_bytes_; // the length of the text, if `message_` lacks it
    const Body message_;
};

} // namespace example

#endif
