// All three parts in an event loop, with a group, and SQLite on a worker thread. Link it with -lsqlite3.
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
using std::chrono::steady_clock;
using namespace std::chrono_literals;

class Mailbox {
  public:
    void post(Task task) {
        const std::lock_guard lock(mutex_);
        tasks_.push_back(std::move(task));
        posted_.notify_one();
    }
    // After 10 ms without a task, returns one that does nothing.
    Task take() {
        std::unique_lock lock(mutex_);
        if (!posted_.wait_for(lock, 10ms, [&] { return !tasks_.empty(); })) return [] {};
        Task task = std::move(tasks_.front());
        tasks_.pop_front();
        return task;
    }

  private:
    std::mutex mutex_;
    std::condition_variable posted_;
    std::deque<Task> tasks_;
};

// Runs tasks on the main thread and statements on the worker, both in order. A failed read ends this program; a real broker
// calls Group::fetch_failed().
class Loop {
  public:
    Loop() { check(sqlite3_open("", &database_)); } // a temporary file
    ~Loop() {
        statements_.post(nullptr);
        worker_.join();
        sqlite3_close(database_);
    }
    // The loop is not idle until finish() has been called for each begin(), and its task has run.
    void begin() { ++pending_; }
    void finish(Task task) { tasks_.post([this, run = std::move(task)] { run(), --pending_; }); }
    void post(Task task) { begin(), finish(std::move(task)); }
    void sql(const char* text, const Row& values, const std::function<void(const Rows&)>& done = [](const Rows&) {},
             const Task& failed = nullptr) {
        begin();
        statements_.post([this, text, values, done, failed] {
            try {
                finish([done, rows = execute(text, values)] { done(rows); });
            } catch (const std::runtime_error&) {
                if (!failed) throw;
                finish(failed);
            }
        });
    }
    void run_until_idle(const Task& on_timer, const Task& before_sleep) {
        auto next = steady_clock::now() + 10ms;
        for (before_sleep(); pending_ > 0; before_sleep()) {
            tasks_.take()();
            if (steady_clock::now() < next) continue;
            on_timer();
            next = steady_clock::now() + 10ms;
        }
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
    std::atomic<int> pending_ = 0; // any thread may post
    Mailbox tasks_, statements_;
    std::thread worker_{[this] { while (const Task task = statements_.take()) task(); }};
};

enum Answer : std::uint8_t { accepted, duplicate, waits_for_memory };

// The row of a message that is acknowledged or purged stays without its body, so that its ID survives a restart.
class Queue : public queuecore::Store {
  public:
    // Let the loop become idle before the first message, and before the queue is destroyed.
    Queue(Loop& loop, queuecore::Group& group) : loop_(loop), group_(group) {
        std::random_device random;
        for (auto& byte : secret_.bytes) byte = static_cast<std::uint8_t>(random());
        qc_queue_options options{};
        options.limit_bytes = limit;
        id_ = group_.add_queue(*this, options);
        memory_ = group_.usage(id_);
        loop_.sql("DELETE FROM messages WHERE body IS NULL AND time < unixepoch() - ?", {to_string(window / second)});
        loop_.sql("SELECT sequence, id, unixepoch() - time, body IS NULL FROM messages ORDER BY 1", {}, [this](const Rows& rows) {
            for (const Row& row : rows) {
                last_ = std::stoull(row[0]);
                const auto put = history_.readmit(key(row[1]), 0, now() - std::stoll(row[2]) * second, now());
                if (row[3] == "1") history_.erase(put.entry);
            }
            group_.open(id_, 1, last_);
        });
    }
    ~Queue() override { group_.remove_queue(id_); }

    // Confirm a duplicate to its producer only when the open writes have finished: that of the original may still fail.
    Answer publish(const std::string& id, const std::string& text) {
        if (text.size() > limit) throw std::length_error("the message is larger than its queue's limit");
        if (history_.insert(key(id), 0, now()).is_duplicate()) return duplicate;
        if (auto room = memory_->try_acquire(text.size())) {
            write(id, text, std::move(room));
            return accepted;
        }
        loop_.begin();
        memory_->reserve_async(text.size(), [this, id, text](qc_status status) { // on any thread
            loop_.finish([this, id, text, status] {
                if (status == QC_OK) write(id, text, memory_->adopt(text.size()));
                else history_.forget_key(key(id));
            });
        });
        return waits_for_memory;
    }

    void on_timer() { history_.gc(now(), 1000); }

    void attach_consumer(std::size_t credit, std::function<void(const std::string& id, const std::string& text)> consumer) {
        credit_ = credit;
        consumer_ = std::move(consumer);
        dispatch();
    }
    void detach_consumer() {
        credit_ = 0;
        group_.consumers_left(id_);
    }
    void dispatch() {
        std::array<qc_message, 50> messages{};
        const std::size_t count = group_.pull(id_, messages.data(), std::min(credit_, messages.size()));
        credit_ -= count;
        for (std::size_t i = 0; i < count; ++i) {
            const std::unique_ptr<Body> body(reinterpret_cast<Body*>(messages[i].user));
            consumer_(body->id, body->text); // acknowledges at once
            group_.ack(id_, messages[i].sequence);
            history_.erase(history_.find(key(body->id), now()).entry);
            loop_.sql("UPDATE messages SET body = NULL WHERE sequence = ?", {to_string(messages[i].sequence)});
        }
    }

    // Later messages stay: their writes are still open when the queue is cleared.
    void purge() {
        loop_.sql("UPDATE messages SET body = NULL", {}, [this](const Rows&) { group_.clear(id_); });
        purge_history(0);
    }
    qc_history_stats stats() const { return history_.stats(); }
    std::uint64_t reads() const { return group_.queue_stats(id_).fetches; }

  private:
    static constexpr std::int64_t second = 1'000'000'000, window = 300 * second;
    static constexpr std::size_t limit = 100'000;
    struct Body {
        std::string id, text;
    };

    void write(const std::string& id, const std::string& text, queuecore::Reservation room) {
        const qc_message message = load(++last_, id, text);
        if (!group_.push_reserved(id_, message, room, /*is_open=*/true)) discard(message);
        // What the group has not taken over counts until it is written. So a slow disk slows the producers down.
        const std::uint64_t bytes = room.detach();
        const auto written = [this, sequence = last_, bytes](const Rows&) {
            memory_->decrease(bytes);
            group_.committed(id_, sequence); // now confirm it to the producer
        };
        const auto failed = [this, id, sequence = last_, bytes] {
            memory_->decrease(bytes);
            group_.aborted(id_, sequence);
            history_.forget_key(key(id)); // not forget(): a purge may have erased the entry
        };
        loop_.sql("INSERT INTO messages VALUES (?, ?, ?, unixepoch())", {to_string(last_), id, text}, written, failed);
    }
    void purge_history(std::uint64_t position) {
        if (history_.purge(position, 1000)) loop_.post([this, position] { purge_history(position); });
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
                      group_.fetched(id_, page.data(), page.size());
                  });
        return QC_FETCH_STARTED;
    }
    void discard(const qc_message& message) noexcept override { delete reinterpret_cast<Body*>(message.user); }
    static qc_message load(std::uint64_t sequence, const std::string& id, const std::string& text) {
        return {sequence, reinterpret_cast<std::uintptr_t>(new Body{id, text}), static_cast<std::uint32_t>(text.size()), 0};
    }
    qc_key key(const std::string& id) const { return queuecore::key_from_bytes(id, secret_); }
    static std::int64_t now() { return std::chrono::nanoseconds(steady_clock::now().time_since_epoch()).count(); }

    Loop& loop_;
    queuecore::Group& group_;
    qc_queue_id id_ = 0;
    qc_key secret_{};
    std::uint64_t last_ = 0;
    std::size_t credit_ = 0;
    std::function<void(const std::string&, const std::string&)> consumer_;
    queuecore::History<std::uint64_t> history_{window};
    std::shared_ptr<queuecore::Usage> memory_;
};

int main() {
    Loop loop;
    loop.sql("CREATE TABLE messages (sequence INTEGER PRIMARY KEY, id TEXT, body TEXT CHECK (body != 'bad'), time INTEGER)", {});
    const queuecore::Usage broker(1'000'000);
    queuecore::Group group(broker); // for all queues of this loop
    group.on_signal([&] { loop.post([] {}); });
    std::optional<Queue> queue(std::in_place, loop, group);
    const auto on_timer = [&] {
        group.tick();
        queue->on_timer();
    };
    const auto dispatch = [&] {
        while (const auto ready = group.next_ready()) static_cast<Queue*>(ready.store)->dispatch();
    };
    const auto run = [&] { loop.run_until_idle(on_timer, dispatch); };
    const auto send = [&](int first, int last, std::size_t size = 1000) {
        run();
        for (int id = first; id <= last; ++id) {
            // A real broker stops reading from this producer's socket.
            if (queue->publish(to_string(id), std::string(size, 'x')) == waits_for_memory) run();
        }
        run();
    };
    const auto receive = [&](std::size_t credit, const Task& meanwhile) {
        Row ids;
        queue->attach_consumer(credit, [&](const std::string& id, const std::string&) { ids.push_back(id); });
        meanwhile();
        queue->detach_consumer();
        const qc_history_stats stats = queue->stats();
        std::cout << "received " << ids.front() << " to " << ids.back() << "; " << stats.live << " left, " << stats.duplicates
                  << " duplicates\n";
    };
    receive(1000, [&] { send(1, 500); });
    std::cout << queue->reads() << " reads while the consumer keeps up\n";
    send(501, 999);
    send(1000, 1000, 40'000); // needs the room of the cache
    queue.emplace(loop, group); // a restart: only the database remains
    send(1, 1010);
    receive(300, run);
    queue->publish("1011", "bad"); // its write fails after the purge
    queue->purge();
    send(1011, 1020);
    receive(300, run);
    std::cout << broker.bytes() << " bytes in use\n";
}
// prints: received 1 to 500; 0 left, 0 duplicates
// prints: 0 reads while the consumer keeps up
// prints: received 501 to 800; 210 left, 1000 duplicates
// prints: received 1011 to 1020; 0 left, 1000 duplicates
// prints: 0 bytes in use
