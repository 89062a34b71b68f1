// The store of the fan-out example: each body once, and a small entry for each subscriber that has yet to acknowledge it.
#ifndef FAN_OUT_DATABASE_HPP
#define FAN_OUT_DATABASE_HPP

#include "../store/sqlite.hpp"

namespace fan_out {

using MessageId = std::uint64_t; // it rises, so it is also the message's sequence in each queue
using SubscriberId = std::uint64_t;
using TopicId = std::uint64_t;

class Database : public example::Sqlite {
  public:
    explicit Database(const char* path) : Sqlite(path) {
        // Without AUTOINCREMENT, SQLite would use the ID of a deleted body again.
        run("CREATE TABLE IF NOT EXISTS bodies (id INTEGER PRIMARY KEY AUTOINCREMENT, topic INTEGER, is_shared INTEGER, body BLOB)");
        run("CREATE TABLE IF NOT EXISTS subscriptions (topic INTEGER, subscriber INTEGER, PRIMARY KEY (topic, subscriber)) WITHOUT ROWID");
        run("CREATE TABLE IF NOT EXISTS entries (subscriber INTEGER, id INTEGER, PRIMARY KEY (subscriber, id)) WITHOUT ROWID");
        run("CREATE INDEX IF NOT EXISTS topics_of_subscriber ON subscriptions (subscriber)");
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
        return static_cast<MessageId>(sqlite3_last_insert_rowid(handle()));
    }

    void delete_entry(SubscriberId subscriber, MessageId id) { run("DELETE FROM entries WHERE subscriber = ? AND id = ?", subscriber, id); }

    // Each row has a subscriber, one of its topics, and the ID of its newest message or 0.
    void read_subscriptions(const OnRow& on_row) {
        query("SELECT subscriber, topic, (SELECT max(id) FROM entries WHERE subscriber = s.subscriber) FROM subscriptions s", on_row);
    }

    // Each row has a message's ID, and its body unless that is shared or lost.
    void read_entries(SubscriberId subscriber, MessageId first, const OnRow& on_row) {
        reads += 1;
        query("SELECT id, iif(is_shared, NULL, body) FROM entries LEFT JOIN bodies USING (id)"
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

    std::uint64_t reads = 0; // of entries or of bodies
};

} // namespace fan_out

#endif
