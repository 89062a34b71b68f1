// The store of the fan-out example: each body once, and a small entry for each subscriber that has yet to acknowledge it.
#ifndef FAN_OUT_DATABASE_HPP
#define FAN_OUT_DATABASE_HPP

#include <sqlite3.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>

namespace fan_out {

using MessageId = std::uint64_t; // it rises, so it is also the message's sequence in each queue
using SubscriberId = std::uint64_t;
using TopicId = std::uint64_t;

struct DatabaseError : std::runtime_error {
    using std::runtime_error::runtime_error;
};

class Database {
  public:
    struct Row {
        std::uint64_t number(int column) const { return static_cast<std::uint64_t>(sqlite3_column_int64(statement, column)); }

        bool is_null(int column) const { return sqlite3_column_type(statement, column) == SQLITE_NULL; }

        std::string bytes(int column) const {
            const auto* first = static_cast<const char*>(sqlite3_column_blob(statement, column));
            if (sqlite3_errcode(sqlite3_db_handle(statement)) == SQLITE_NOMEM) throw DatabaseError("SQLite is out of memory");
            return {first, first + sqlite3_column_bytes(statement, column)};
        }

        sqlite3_stmt* statement;
    };
    // Returns whether it wants another row.
    using OnRow = std::function<bool(const Row&)>;

    explicit Database(const char* path) {
        sqlite3* connection = nullptr;
        const int status = sqlite3_open(path, &connection);
        connection_.reset(connection);
        check(status);
        // Without AUTOINCREMENT, SQLite would use the ID of a deleted body again.
        run("CREATE TABLE IF NOT EXISTS bodies (id INTEGER PRIMARY KEY AUTOINCREMENT, topic INTEGER, is_shared INTEGER, body BLOB)");
        run("CREATE TABLE IF NOT EXISTS subscriptions (topic INTEGER, subscriber INTEGER, PRIMARY KEY (topic, subscriber)) WITHOUT ROWID");
        run("CREATE TABLE IF NOT EXISTS entries (subscriber INTEGER, id INTEGER, PRIMARY KEY (subscriber, id)) WITHOUT ROWID");
        run("CREATE INDEX IF NOT EXISTS entries_of_body ON entries (id)");
        // A trigger is a part of its statement, so no crash leaves a body without entries, or an entry without its body.
        run("CREATE TRIGGER IF NOT EXISTS add_entries AFTER INSERT ON bodies"
            " BEGIN INSERT INTO entries SELECT subscriber, new.id FROM subscriptions WHERE topic = new.topic; END");
        run("CREATE TRIGGER IF NOT EXISTS delete_body AFTER DELETE ON entries WHEN NOT EXISTS (SELECT 1 FROM entries WHERE id = old.id)"
            " BEGIN DELETE FROM bodies WHERE id = old.id; END");
        run("CREATE TRIGGER IF NOT EXISTS delete_entries AFTER DELETE ON subscriptions"
            " BEGIN DELETE FROM entries WHERE subscriber = old.subscriber; END");
    }

    void subscribe(SubscriberId subscriber, TopicId topic) { run("INSERT OR IGNORE INTO subscriptions VALUES (?, ?)", topic, subscriber); }

    void remove_subscriber(SubscriberId subscriber) { run("DELETE FROM subscriptions WHERE subscriber = ?", subscriber); }

    // The topic must have a subscriber.
    MessageId add_message(TopicId topic, bool is_shared, const std::string& body) {
        run("INSERT INTO bodies (topic, is_shared, body) VALUES (?, ?, ?)", topic, std::uint64_t{is_shared}, body);
        return static_cast<MessageId>(sqlite3_last_insert_rowid(connection_.get()));
    }

    void delete_entry(SubscriberId subscriber, MessageId id) { run("DELETE FROM entries WHERE subscriber = ? AND id = ?", subscriber, id); }

    // Each row has a subscriber, one of its topics, and the ID of its newest message or 0.
    void read_subscriptions(const OnRow& on_row) {
        query("SELECT subscriber, topic, (SELECT max(id) FROM entries WHERE subscriber = s.subscriber) FROM subscriptions s", on_row);
    }

    // Each row has a message's ID, and its body unless that is shared.
    void read_entries(SubscriberId subscriber, MessageId first, const OnRow& on_row) {
        reads += 1;
        query("SELECT id, iif(is_shared, NULL, body) FROM entries CROSS JOIN bodies USING (id)"
              " WHERE subscriber = ? AND entries.id >= ? ORDER BY entries.id",
              on_row, subscriber, first);
    }

    // Each row has a message's ID, and its body if that is shared.
    void read_shared_bodies(SubscriberId subscriber, MessageId first, std::uint64_t max_rows, const OnRow& on_row) {
        reads += 1;
        query("SELECT id, iif(is_shared, body, NULL) FROM entries CROSS JOIN bodies USING (id)"
              " WHERE subscriber = ? AND entries.id >= ? ORDER BY entries.id LIMIT ?",
              on_row, subscriber, first, max_rows);
    }

    std::uint64_t count_bodies() {
        std::uint64_t count = 0;
        query("SELECT count(*) FROM bodies", [&](const Row& row) {
            count = row.number(0);
            return false;
        });
        return count;
    }

    template <typename... Values>
    void run(const char* sql, const Values&... values) {
        query(sql, [](const Row& /*row*/) { return true; }, values...);
    }

    std::uint64_t reads = 0; // of entries or of bodies

  private:
    using Statement = std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)>;

    template <typename... Values>
    void query(const char* sql, const OnRow& on_row, const Values&... values) {
        sqlite3_stmt* statement = prepared(sql);
        const Statement reset_after_exception(statement, sqlite3_reset);
        [[maybe_unused]] int place = 0;
        (check(bind(statement, ++place, values)), ...);
        while (sqlite3_step(statement) == SQLITE_ROW && on_row(Row{statement})) {}
        check(sqlite3_reset(statement)); // returns the error of the last step
    }

    sqlite3_stmt* prepared(const char* sql) {
        if (const auto found = statements_.find(sql); found != statements_.end()) return found->second.get();
        sqlite3_stmt* statement = nullptr;
        check(sqlite3_prepare_v2(connection_.get(), sql, -1, &statement, nullptr));
        statements_.emplace(sql, Statement(statement, sqlite3_finalize));
        return statement;
    }

    static int bind(sqlite3_stmt* statement, int place, std::uint64_t number) {
        return sqlite3_bind_int64(statement, place, static_cast<sqlite3_int64>(number));
    }

    static int bind(sqlite3_stmt* statement, int place, const std::string& bytes) {
        return sqlite3_bind_blob64(statement, place, bytes.data(), bytes.size(), SQLITE_STATIC);
    }

    void check(int status) {
        if (status != SQLITE_OK) throw DatabaseError(sqlite3_errmsg(connection_.get()));
    }

    std::unique_ptr<sqlite3, int (*)(sqlite3*)> connection_{nullptr, sqlite3_close};
    std::map<std::string, Statement, std::less<>> statements_;
};

} // namespace fan_out

#endif
