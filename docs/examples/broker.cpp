// All three parts in one queue: an event loop, with SQLite on a worker thread. Link it with -lsqlite3.
#include <queuecore.hpp>
#include <sqlite3.h>

#include <array>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <iostream>
#include <mutex>
#include <random>
#include <thread>

using Task = std::function<void()>;
using Row = std::vector<std::string>;
using Rows = std::vector<Row>;
using std::to_string;

class Mailbox {
  public:
    void post(Task task) {
        const std::lock_guard lock(mutex_);
        tasks_.push_back(std::move(task));
        posted_.notify_one();
    }
    Task take() {
        std::unique_lock lock(mutex_);
        posted_.wait(lock, [&] { return !tasks_.empty(); });
        Task task = std::move(tasks_.front());
        tasks_.pop_front();
        return task;
    }

  private:
    std::mutex mutex_;
    std::condition_variable posted_;
    std::deque<Task> tasks_;
};

// Runs tasks on the main thread and statements on the worker, both in order. An error of SQLite ends this program; a real
// broker calls Cursor::fetch_failed() after a read, and Cursor::aborted() and History::forget() after a write.
class Loop {
  public:
    Loop() { check(sqlite3_open("", &database_)); } // a temporary file
    ~Loop() {
        statements_.post(nullptr);
        worker_.join();
        sqlite3_close(database_);
    }
    void post(Task task) {
        ++pending_;
        tasks_.post(std::move(task));
    }
    void sql(const char* text, const Row& values, const std::function<void(const Rows&)>& done = [](const Rows&) {}) {
        ++pending_;
        statements_.post([this, text, values, done] { tasks_.post([done, rows = execute(text, values)] { done(rows); }); });
    }
    void run_until_idle() {
        for (; pending_ > 0; --pending_) tasks_.take()();
    }

  private:
    Rows execute(const char* text, const Row& values) {
        sqlite3_stmt* query = nullptr;
        check(sqlite3_prepare_v2(database_, text, -1, &query, nullptr));
        int place = 0;
        for (const std::string& value : values) {
            check(sqlite3_bind_text64(query, ++place, value.data(), value.size(), nullptr, SQLITE_UTF8));
        }
        Rows rows;
        while (sqlite3_step(query) == SQLITE_ROW) {
            Row& row = rows.emplace_back();
            for (int i = 0; i < sqlite3_column_count(query); ++i) {
                const auto* value = reinterpret_cast<const char*>(sqlite3_column_text(query, i));
                row.emplace_back(value, sqlite3_column_bytes(query, i));
            }
        }
        check(sqlite3_finalize(query));
        return rows;
    }
    void check(int status) {
        if (status != SQLITE_OK) throw std::runtime_error(sqlite3_errmsg(database_));
    }

    sqlite3* database_ = nullptr;
    std::atomic<int> pending_ = 0; // on_ready may post from any thread
    Mailbox tasks_, statements_;
    std::thread worker_{[this] { while (const Task task = statements_.take()) task(); }};
};

enum Answer : std::uint8_t { accepted, duplicate, busy };

// The row of a message that is acknowledged or purged stays without its body, so that its ID survives a restart.
class Queue : queuecore::Store {
  public:
    // Let the loop become idle before the first message, and before the queue is destroyed.
    Queue(Loop& loop, const queuecore::Usage& broker) : loop_(loop), memory_(limit, &broker) {
        std::random_device random;
        for (auto& byte : secret_.bytes) byte = static_cast<std::uint8_t>(random());
        cursor_.on_ready([this] { loop_.post([this] { dispatch(); }); });
        loop_.sql("DELETE FROM messages WHERE body IS NULL AND time < unixepoch() - ?", {to_string(window / second)});
        loop_.sql("SELECT sequence, id, unixepoch() - time, body IS NULL FROM messages ORDER BY 1", {}, [this](const Rows& rows) {
            for (const Row& row : rows) {
                last_ = std::stoull(row[0]);
                const auto put = history_.readmit(key(row[1]), last_, now() - std::stoll(row[2]) * second, now());
                if (row[3] == "1") history_.erase(put.entry);
            }
            cursor_.open(1, last_);
        });
    }

    // Confirm a duplicate to its producer only when the open writes have finished: that of the original may still fail.
    Answer publish(const std::string& id, const std::string& text) {
        if (text.size() > limit) throw std::length_error("the message is larger than its queue's limit");
        if (history_.find(key(id), now()).is_duplicate()) return duplicate; // needs no memory
        auto room = memory_.try_acquire(text.size());
        if (!room && credit_ == 0 && cursor_.evict(text.size()) > 0) room = memory_.try_acquire(text.size());
        if (!room || history_.insert(key(id), last_ + 1, now()).is_full()) return busy;

        const qc_message message = load(++last_, id, text);
        if (!cursor_.push_reserved(message, room, /*is_open=*/true)) discard(message);
        // What the cursor has not taken over counts until it is written. So a slow disk slows the producers down.
        loop_.sql("INSERT INTO messages VALUES (?, ?, ?, unixepoch())", {to_string(last_), id, text},
                  [this, sequence = last_, bytes = room.detach()](const Rows&) {
                      memory_.decrease(bytes);
                      cursor_.committed(sequence); // now confirm it to the producer
                  });
        return accepted;
    }

    void consume(std::size_t credit, std::function<void(const std::string& id, const std::string& text)> consumer) {
        credit_ = credit;
        consumer_ = std::move(consumer);
        dispatch();
    }

    // Later messages stay: their writes are still open when the cursor is cleared.
    void purge() {
        loop_.sql("UPDATE messages SET body = NULL", {}, [this](const Rows&) { cursor_.clear(); });
        purge_history(0);
    }
    std::uint64_t live() const { return history_.stats().live; }

  private:
    static constexpr std::int64_t second = 1'000'000'000, window = 300 * second;
    static constexpr std::size_t limit = 100'000;
    struct Body {
        std::string id, text;
    };

    void dispatch() {
        std::array<qc_message, 50> messages{};
        const std::size_t count = cursor_.pull(messages.data(), std::min(credit_, messages.size()));
        credit_ -= count;
        for (std::size_t i = 0; i < count; ++i) {
            const std::unique_ptr<Body> body(reinterpret_cast<Body*>(messages[i].user));
            consumer_(body->id, body->text); // acknowledges at once
            cursor_.ack(messages[i].sequence);
            history_.erase(history_.find(key(body->id), now()).entry);
            loop_.sql("UPDATE messages SET body = NULL WHERE sequence = ?", {to_string(messages[i].sequence)});
        }
        if (count > 0) loop_.post([this] { dispatch(); }); // otherwise on_ready does
    }
    void purge_history(std::uint64_t position) {
        if (history_.purge(position, 100)) loop_.post([this, position] { purge_history(position); });
    }

    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                      qc_message*) override {
        loop_.sql("WITH next AS (SELECT sequence, length(CAST(body AS BLOB)) AS size FROM messages"
                  "              WHERE sequence BETWEEN ? AND ? AND body NOT NULL ORDER BY sequence LIMIT ?),"
                  "     sums AS (SELECT sequence, sum(size) OVER (ORDER BY sequence) AS bytes FROM next)"
                  "SELECT sequence, id, body FROM sums JOIN messages USING (sequence)"
                  "WHERE bytes <= CAST(? AS INTEGER) OR sequence = (SELECT min(sequence) FROM next) ORDER BY sequence",
                  {to_string(first), to_string(last), to_string(max_messages), to_string(max_bytes)}, [this](const Rows& rows) {
                      std::vector<qc_message> page;
                      for (const Row& row : rows) page.push_back(load(std::stoull(row[0]), row[1], row[2]));
                      cursor_.fetched(page.data(), page.size());
                  });
        return QC_FETCH_STARTED;
    }
    void discard(const qc_message& message) noexcept override { delete reinterpret_cast<Body*>(message.user); }
    static qc_message load(std::uint64_t sequence, const std::string& id, const std::string& text) {
        return {sequence, reinterpret_cast<std::uintptr_t>(new Body{id, text}), static_cast<std::uint32_t>(text.size()), 0};
    }
    qc_key key(const std::string& id) const { return queuecore::key_from_bytes(id, secret_); }
    static std::int64_t now() { return std::chrono::nanoseconds(std::chrono::steady_clock::now().time_since_epoch()).count(); }

    Loop& loop_;
    qc_key secret_{};
    std::uint64_t last_ = 0;
    std::size_t credit_ = 0;
    std::function<void(const std::string&, const std::string&)> consumer_;
    queuecore::History<std::uint64_t> history_{window};
    queuecore::Usage memory_;
    queuecore::Cursor cursor_{memory_, *this};
};

int main() {
    Loop loop;
    loop.sql("CREATE TABLE messages (sequence INTEGER PRIMARY KEY, id TEXT, body TEXT, time INTEGER)", {});
    const queuecore::Usage broker(1'000'000);
    std::optional<Queue> queue(std::in_place, loop, broker);
    const auto send_and_receive = [&](int messages, std::size_t credit) {
        loop.run_until_idle();
        std::array<int, 3> answers{};
        for (int id = 1; id <= messages;) {
            const Answer answer = queue->publish(to_string(id), std::string(1000, 'x'));
            ++answers[answer];
            if (answer == busy) loop.run_until_idle(); // a real broker stops reading from the socket
            else ++id;
        }
        Row ids;
        queue->consume(credit, [&](const std::string& id, const std::string&) { ids.push_back(id); });
        loop.run_until_idle();
        queue->consume(0, nullptr); // the consumer leaves
        std::cout << answers[accepted] << " accepted, " << answers[duplicate] << " duplicates, " << answers[busy]
                  << " pauses; received " << ids.front() << " to " << ids.back() << "; " << queue->live() << " left\n";
    };
    send_and_receive(1000, 300);
    queue.emplace(loop, broker); // a restart: only the database remains
    send_and_receive(1010, 300);
    queue->purge();
    send_and_receive(1020, 300);
    std::cout << broker.bytes() << " bytes in use\n";
}
// prints: 1000 accepted, 0 duplicates, 9 pauses; received 1 to 300; 700 left
// prints: 10 accepted, 1000 duplicates, 0 pauses; received 301 to 600; 410 left
// prints: 10 accepted, 1010 duplicates, 0 pauses; received 1011 to 1020; 0 left
// prints: 0 bytes in use
