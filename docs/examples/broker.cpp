// All three parts in an event loop, with an owning group, and SQLite on a worker thread. Link it with -lsqlite3.
// The first part is the broker. The second plays its clients, and checks what they get.
#include <queuecore/owning.hpp>
#include <sqlite3.h>

#include <condition_variable>
#include <cstdlib>
#include <deque>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <thread>
#include <vector>

namespace owning = queuecore::owning;
using std::to_string;
using std::chrono::steady_clock;
using namespace std::chrono_literals;
using Task = std::function<void()>;

// ---- Threads and SQLite

// The tasks of one thread, in order. Any thread may post.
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
    bool is_empty() {
        const std::lock_guard lock(mutex_);
        return tasks_.empty();
    }

  private:
    std::mutex mutex_;
    std::condition_variable posted_;
    std::deque<Task> tasks_;
};

struct DatabaseError : std::runtime_error {
    using std::runtime_error::runtime_error;
};

// Runs statements on a worker, and reports their ends to the loop. Both happen in the order of the calls.
class Database {
  public:
    using Row = std::vector<std::string>;
    using OnRow = std::function<bool(const Row&)>;                // on the worker; returns whether it wants another row
    using OnEnd = std::function<void(const std::exception_ptr&)>; // on the loop; gets null after a success

    Database(const char* path, Mailbox& loop) : loop_(loop) {
        sqlite3* connection = nullptr;
        const int status = sqlite3_open_v2(path, &connection, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI, nullptr);
        connection_.reset(connection);
        check(status);
        worker_ = std::thread([this] {
            while (const Task task = statements_.take()) task();
        });
    }
    ~Database() {
        statements_.post(nullptr);
        worker_.join();
    }

    // For statements that the broker cannot go on without: the error ends the loop, and a restart recovers from the database.
    static void must_succeed(const std::exception_ptr& error) {
        if (error) std::rethrow_exception(error);
    }
    void run(const char* sql, Row values = {}, OnEnd on_end = must_succeed) { query(sql, std::move(values), nullptr, std::move(on_end)); }
    void query(const char* sql, Row values, OnRow on_row, OnEnd on_end) {
        pending_.push_back(std::move(on_end));
        statements_.post([this, sql, values = std::move(values), on_row = std::move(on_row)] {
            try {
                execute(sql, values, on_row);
                loop_.post([this] { end_oldest(nullptr); });
            } catch (...) {
                loop_.post([this, error = std::current_exception()] { end_oldest(error); });
            }
        });
    }
    bool is_idle() const { return pending_.empty(); }

  private:
    void execute(const char* sql, const Row& values, const OnRow& on_row) {
        sqlite3_stmt* statement = nullptr;
        check(sqlite3_prepare_v2(connection_.get(), sql, -1, &statement, nullptr));
        const std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)> finalizer(statement, sqlite3_finalize);
        int place = 0;
        for (const std::string& value : values) {
            check(sqlite3_bind_text64(statement, ++place, value.data(), value.size(), SQLITE_STATIC, SQLITE_UTF8));
        }
        while (sqlite3_step(statement) == SQLITE_ROW) {
            Row row;
            for (int i = 0; i < sqlite3_column_count(statement); ++i) {
                const auto* value = reinterpret_cast<const char*>(sqlite3_column_text(statement, i));
                if (value == nullptr) throw DatabaseError("a column is NULL, or SQLite is out of memory");
                row.emplace_back(value, sqlite3_column_bytes(statement, i));
            }
            if (!on_row || !on_row(row)) break;
        }
        check(sqlite3_reset(statement)); // returns the error of the last step
    }
    void end_oldest(const std::exception_ptr& error) {
        const OnEnd on_end = std::move(pending_.front());
        pending_.pop_front();
        on_end(error);
    }
    void check(int status) {
        if (status != SQLITE_OK) throw DatabaseError(sqlite3_errmsg(connection_.get()));
    }

    Mailbox& loop_;
    std::deque<OnEnd> pending_; // only the loop uses it
    std::unique_ptr<sqlite3, int (*)(sqlite3*)> connection_{nullptr, sqlite3_close};
    Mailbox statements_;
    std::thread worker_;
};

// ---- The broker

struct Body {
    std::string id, text;
};
std::size_t size_of(const Body& body) { return sizeof body + body.id.size() + body.text.size() + QC_MESSAGE_OVERHEAD_BYTES; }

class Queue;
using Group = owning::Group<Body, Queue>;

// A queue with at most one consumer. The row of an acknowledged or purged message stays without its body, so that its ID survives
// a restart. Each callback keeps this object alive with `self`, and asks is_removed() before it uses the group.
class Queue : public std::enable_shared_from_this<Queue> {
  public:
    // Tells a producer whether its message is stored. If it is not, the producer may send it again.
    using Reply = std::function<void(bool is_stored)>;
    // Borrows a message. It may call the queue, as to acknowledge or to detach. If it throws, it is detached.
    using Consumer = std::function<void(const std::uint64_t& sequence, const Body& body)>;
    enum class Producer : std::uint8_t { may_go_on, must_wait };
    struct Counts {
        std::uint64_t failed_reads = 0, failed_consumers = 0, redeliveries = 0;
    };

    Queue(std::string name, Mailbox& loop, Database& database, Group& group)
        : name_(std::move(name)), loop_(loop), database_(database), group_(group) {
        std::random_device random;
        for (auto& byte : secret_.bytes) byte = static_cast<std::uint8_t>(random());
    }

    // Joins the group, and recovers what the database has. Accept clients only when is_open().
    void open() {
        qc_queue_options options{};
        options.limit_bytes = limit_bytes;
        id_ = group_.add_queue(shared_from_this(), options);
        database_.run("DELETE FROM messages WHERE queue = ? AND body IS NULL AND time < unixepoch() - ?",
                      {name_, to_string(history_window / second)});
        const auto rows = std::make_shared<std::vector<Database::Row>>();
        const auto on_row = [rows](const Database::Row& row) {
            rows->push_back(row);
            return true;
        };
        const auto on_end = [this, self = shared_from_this(), rows](const std::exception_ptr& error) {
            Database::must_succeed(error);
            if (is_removed()) return;
            for (const Database::Row& row : *rows) {
                last_ = std::stoull(row[0]);
                const auto put = history_.readmit(key(row[1]), 0, now() - std::stoll(row[2]) * second, now());
                if (row[3] == "1") history_.erase(put.entry);
            }
            if (last_ > 0) group_.open(id_, 1, last_);
            is_open_ = true;
        };
        database_.query("SELECT sequence, id, unixepoch() - time, body IS NULL FROM messages WHERE queue = ? ORDER BY sequence",
                        {name_}, on_row, on_end);
    }
    bool is_open() const { return is_open_; }

    // After must_wait, do not read from the producer's socket until the reply: its later messages could overtake this one.
    Producer publish(Body body, Reply reply) {
        const std::size_t size = size_of(body);
        if (is_removed() || size > limit_bytes) {
            reply(false);
            return Producer::may_go_on;
        }
        const auto usage = group_.usage(id_);
        if (auto memory = usage->try_acquire(size)) {
            write(std::move(body), std::move(memory), reply);
            return Producer::may_go_on;
        }
        auto resume = [this, self = shared_from_this(), usage, size, body = std::move(body), reply = std::move(reply)](qc_status status) {
            if (status == QC_OK) write(body, usage->adopt(size), reply);
            else reply(false);
        };
        // The callback can run on any thread, and inside a call of the group. So it only posts a task.
        usage->reserve_async(size, [this, resume = std::move(resume)](qc_status status) {
            loop_.post([resume, status] { resume(status); });
        });
        return Producer::must_wait;
    }

    // Replaces the consumer. The new one has at most `window` messages in flight.
    void attach_consumer(std::size_t window, Consumer consumer) {
        if (consumer_) detach_consumer();
        window_ = window;
        consumer_ = std::make_shared<Consumer>(std::move(consumer));
        dispatch_soon();
    }
    // The messages in flight go to the next consumer.
    void detach_consumer() {
        consumer_.reset();
        in_flight_.clear();
        if (!is_removed()) group_.consumers_left(id_);
    }
    void ack(std::uint64_t sequence) {
        const auto message = in_flight_.extract(sequence);
        if (!message) return; // It was purged, or it was requeued: then it keeps its row, and comes again.
        group_.ack(id_, sequence);
        if (const auto entry = history_.find(message.mapped(), now()).entry) history_.erase(entry); // a purge may have begun
        database_.run("UPDATE messages SET body = NULL WHERE queue = ? AND sequence = ?", {name_, to_string(sequence)},
                      [](const std::exception_ptr& error) {
                          if (error) std::cerr << "an acknowledgement was not stored: its message comes again after a restart\n";
                      });
        dispatch_soon();
    }

    // Drops each message whose write has begun, also if it is in flight. Later ones stay: statements end in order, so their
    // writes are still uncommitted at clear().
    void purge() {
        if (is_removed()) return;
        purge_history(0);
        const auto on_end = [this, self = shared_from_this()](const std::exception_ptr& error) {
            Database::must_succeed(error);
            if (is_removed()) return;
            group_.clear(id_);
            for (const auto& message : in_flight_) group_.remove_message(id_, message.first);
            in_flight_.clear();
            dispatch_soon();
        };
        database_.run("UPDATE messages SET body = NULL WHERE queue = ?", {name_}, on_end);
    }
    // Deletes the queue and its messages. Its statements may still be pending.
    void remove() {
        if (is_removed()) return;
        detach_consumer();
        database_.run("DELETE FROM messages WHERE queue = ?", {name_});
        group_.remove_queue(id_);
    }

    // The group calls it for a page of the backlog. The worker fills the page, which may outlive the queue.
    void read(owning::Page<Body>& request) {
        const auto page = request.defer();
        const auto on_row = [page](const Database::Row& row) {
            Body body{row[1], row[2]};
            const std::size_t size = size_of(body);
            return page->add(std::stoull(row[0]), size, std::move(body));
        };
        const auto on_end = [page](const std::exception_ptr& error) {
            if (error) page->fail(error);
            else page->finish();
        };
        database_.query("SELECT sequence, id, body FROM messages"
                        " WHERE queue = ? AND sequence BETWEEN ? AND ? AND body NOT NULL ORDER BY sequence",
                        {name_, to_string(page->first()), to_string(page->last())}, on_row, on_end);
    }
    // The loop calls it when the queue is ready, or its consumer has more credit.
    void dispatch() {
        if (!consumer_ || is_removed()) return;
        try {
            group_.pull(id_, window_ - in_flight_.size(), [this](const auto& message) { return deliver(message); });
        } catch (const DatabaseError&) {
            ++counts_.failed_reads; // Log it. No message is lost, and the queue is ready again within two ticks.
        }
    }
    void on_timer() { history_.gc(now(), 1000); }

    Counts counts() const { return counts_; }
    qc_history_stats history_stats() const { return history_.stats(); }
    qc_cursor_stats stats() const { return group_.queue_stats(id_); }

  private:
    static constexpr std::int64_t second = 1'000'000'000, history_window = 300 * second;
    static constexpr std::size_t limit_bytes = 100'000;

    void write(Body body, queuecore::Reservation memory, const Reply& reply) {
        if (is_removed()) return reply(false);
        const std::string id = body.id;
        // The write of the original may still fail, so a duplicate waits for its result.
        if (const auto original = uncommitted_.find(id); original != uncommitted_.end()) return original->second.push_back(reply);
        if (history_.insert(key(id), 0, now()).is_duplicate()) return reply(true);

        const std::uint64_t sequence = ++last_;
        Database::Row row{name_, to_string(sequence), id, body.text};
        // The bytes count at least until the write has ended. So a slow disk slows the producers down.
        group_.push_reserved(id_, sequence, std::move(memory), std::move(body), owning::Write::uncommitted);
        uncommitted_[id].push_back(reply);
        database_.run("INSERT INTO messages VALUES (?, ?, ?, ?, unixepoch())", std::move(row),
                      [self = shared_from_this(), sequence, id](const auto& error) { self->end_write(sequence, id, !error); });
    }
    void end_write(std::uint64_t sequence, const std::string& id, bool is_stored) {
        if (is_removed()) {
            is_stored = false;
        } else if (is_stored) {
            group_.committed(id_, sequence);
        } else {
            group_.aborted(id_, sequence);
            history_.forget_key(key(id)); // not forget(): a purge may have erased the entry
        }
        const auto replies = uncommitted_.extract(id);
        for (const Reply& reply : replies.mapped()) reply(is_stored);
    }

    owning::Flow deliver(const owning::Delivery<Body>& message) {
        const auto consumer = consumer_; // keeps the function alive if it detaches itself
        in_flight_[message.sequence] = key(message.body.id);
        if (message.redeliveries > 0) ++counts_.redeliveries;
        try {
            (*consumer)(message.sequence, message.body);
        } catch (...) { // here, so that dispatch() cannot take it for a failed read
            ++counts_.failed_consumers;
            if (consumer_ == consumer) detach_consumer();
        }
        return consumer_ == consumer ? owning::Flow::go_on : owning::Flow::stop;
    }
    // Pulls from the loop, so that no consumer runs inside ack() or attach_consumer().
    void dispatch_soon() {
        loop_.post([self = shared_from_this()] { self->dispatch(); });
    }

    void purge_history(std::uint64_t position) {
        if (history_.purge(position, 1000)) loop_.post([self = shared_from_this(), position] { self->purge_history(position); });
    }
    bool is_removed() const { return !group_.contains(id_); }
    qc_key key(const std::string& id) const { return queuecore::key_from_bytes(id, secret_); }
    static std::int64_t now() { return std::chrono::nanoseconds(steady_clock::now().time_since_epoch()).count(); }

    std::string name_;
    Mailbox& loop_;
    Database& database_;
    Group& group_;
    qc_queue_id id_ = 0;
    bool is_open_ = false;
    std::uint64_t last_ = 0; // the sequence of the newest message
    qc_key secret_{};
    queuecore::History<std::uint64_t> history_{history_window};
    std::map<std::string, std::vector<Reply>> uncommitted_; // by ID
    std::shared_ptr<Consumer> consumer_;
    std::size_t window_ = 0;
    std::map<std::uint64_t, qc_key> in_flight_; // by sequence
    Counts counts_;
};

// One event loop with its queues. Do not use a queue after its broker is destroyed.
class Broker {
  public:
    Broker(const char* path, const queuecore::Usage& memory) : database_(path, loop_), group_(memory) {
        group_.on_signal([this] { loop_.post([] {}); });
        database_.run("CREATE TABLE IF NOT EXISTS messages"
                      " (queue TEXT, sequence INTEGER, id TEXT, body TEXT, time INTEGER, PRIMARY KEY (queue, sequence))");
    }
    // Returns the queue with this name, which it creates or recovers at the first call.
    std::shared_ptr<Queue> queue(const std::string& name) {
        auto& queue = queues_[name];
        if (!queue) {
            queue = std::make_shared<Queue>(name, loop_, database_, group_);
            queue->open();
        }
        return queue;
    }
    void remove_queue(const std::string& name) {
        if (const auto queue = queues_.extract(name)) queue.mapped()->remove();
    }

    void run_until(const std::function<bool()>& is_done) {
        for (;;) {
            if (steady_clock::now() >= next_tick_) {
                next_tick_ = steady_clock::now() + 10ms;
                group_.tick();
                for (const auto& queue : queues_) queue.second->on_timer();
            }
            while (const auto ready = group_.next_ready()) ready.store->dispatch(); // always before the loop sleeps
            if (is_done()) return;
            loop_.take()();
        }
    }
    bool is_idle() { return database_.is_idle() && loop_.is_empty(); }
    Database& database() { return database_; }

  private:
    Mailbox loop_; // first, since the others post to it until they are destroyed
    Database database_;
    Group group_;
    std::map<std::string, std::shared_ptr<Queue>> queues_;
    steady_clock::time_point next_tick_;
};

// ---- The clients

void expect(bool is_true, const char* what) {
    if (is_true) return;
    std::cerr << "expected: " << what << '\n';
    std::abort();
}
void expect_equal(std::uint64_t actual, std::uint64_t expected, const char* what) {
    if (actual == expected) return;
    std::cerr << what << ": " << actual << ", expected " << expected << '\n';
    std::abort();
}

Body order(int number) {
    const std::size_t padding = number == 1000 ? 40'000 : 1000; // the large one needs the room of the cache
    return {to_string(number), "order " + to_string(number) + std::string(padding, '.')};
}

// A broker with one queue, a producer and a consumer.
struct Demo {
    Broker broker;
    std::shared_ptr<Queue> queue = broker.queue("orders");
    int stored = 0, refused = 0, waits = 0, unanswered = 0;

    Demo(const char* path, const queuecore::Usage& memory) : broker(path, memory) {
        run_until([&] { return queue->is_open(); });
    }
    void run_until(const std::function<bool()>& is_done) {
        const auto deadline = steady_clock::now() + 2min; // only turns a hang into a failure
        broker.run_until([&] {
            expect(steady_clock::now() < deadline, "progress");
            return is_done();
        });
    }
    void settle() {
        run_until([&] { return unanswered == 0 && broker.is_idle(); });
    }

    Queue::Producer publish(Body body) {
        ++unanswered;
        return queue->publish(std::move(body), [this](bool is_stored) {
            --unanswered;
            if (is_stored) ++stored;
            else ++refused;
        });
    }
    void send(int first, int last) {
        for (int number = first; number <= last; ++number) {
            if (publish(order(number)) == Queue::Producer::may_go_on) continue;
            ++waits;
            settle();
        }
        settle();
    }
    // Expects each of these orders once, in order, and intact. The consumer detaches inside its callback for the last one.
    void receive(int first, int last, const Task& meanwhile = [] {}) {
        int next = first;
        queue->attach_consumer(20, [&](std::uint64_t sequence, const Body& body) {
            expect_equal(std::stoi(body.id), next, "the next order");
            expect(body.text == order(next).text, "an intact body");
            queue->ack(sequence);
            if (next == last) queue->detach_consumer();
            ++next;
        });
        meanwhile();
        run_until([&] { return next > last; });
        settle();
        expect_equal(next - 1, last, "the last order before the consumer detached");
        std::cout << "received " << first << " to " << last << "; " << queue->history_stats().live << " left\n";
    }
};

void keep_up(Demo& demo) {
    demo.receive(1, 500, [&] {
        for (int first = 1; first <= 500; first += 10) demo.send(first, first + 9);
    });
    expect_equal(demo.queue->stats().fetches, 0, "reads while the consumer keeps up");
}

void build_a_backlog(Demo& demo) {
    demo.send(501, 1000);
    expect(demo.waits > 0, "a producer that waits for memory");
    expect_equal(demo.stored, 1000, "stored messages");
}

void send_duplicates(Demo& demo) {
    demo.send(1, 1010);
    expect_equal(demo.queue->history_stats().duplicates, 1000, "duplicates");
}

void fail_a_read(Demo& demo) {
    demo.broker.database().run("ALTER TABLE messages RENAME TO hidden");
    demo.receive(501, 700, [&] {
        demo.run_until([&] { return demo.queue->counts().failed_reads > 0; });
        demo.broker.database().run("ALTER TABLE hidden RENAME TO messages");
    });
    expect(demo.queue->stats().failed_fetches > 0, "a failed read");
    expect(demo.queue->stats().loaded >= 200, "messages from the backlog");
}

void lose_a_consumer(Demo& demo) {
    int seen = 0;
    demo.queue->attach_consumer(20, [&](std::uint64_t, const Body&) {
        if (++seen == 5) throw std::runtime_error("the socket is closed");
    });
    demo.run_until([&] { return seen >= 5; });
    expect_equal(demo.queue->counts().failed_consumers, 1, "consumers that have thrown");
    demo.receive(701, 1000);
    expect_equal(demo.queue->counts().redeliveries, 5, "redeliveries");
}

void purge_and_fail_a_write(Demo& demo) {
    demo.broker.database().run("CREATE TRIGGER fault BEFORE INSERT ON messages WHEN new.body = 'bad'"
                               " BEGIN SELECT raise(ABORT, 'the write fails'); END");
    demo.queue->attach_consumer(3, [](std::uint64_t, const Body&) {});
    demo.run_until([&] { return demo.queue->stats().held == 3; });
    demo.publish({"1011", "bad"}); // the loop learns of its failure after purge()
    demo.publish({"1011", "bad"}); // a duplicate, which must not be confirmed either
    demo.queue->purge();
    demo.send(1012, 1020); // uncommitted during the purge
    expect_equal(demo.refused, 2, "refused messages");
    demo.receive(1012, 1020);
    demo.send(1011, 1011); // the retry is no duplicate
    demo.receive(1011, 1011);
}

void remove_a_busy_queue(Demo& demo) {
    demo.send(1021, 1200);
    demo.queue->attach_consumer(20, [&](std::uint64_t sequence, const Body&) { demo.queue->ack(sequence); });
    // The loop does not run from here to the removal, so it sees no statement end.
    demo.publish({"small", "it fits beside the cache"});
    for (int pulls = 0; pulls < 10; ++pulls) demo.queue->dispatch(); // empties the cache
    expect(demo.queue->stats().pending_read != 0, "a pending read");
    expect(demo.queue->stats().oldest_open_write != 0, "a pending write");
    const auto producer = demo.publish({"large", std::string(99'800, '.')});
    expect(producer == Queue::Producer::must_wait, "a pending reservation");
    demo.queue->purge();

    const std::weak_ptr<Queue> removed = demo.queue;
    demo.queue.reset();
    demo.refused = 0;
    demo.broker.remove_queue("orders");
    demo.settle();
    expect_equal(demo.refused, 2, "messages that the removed queue has refused");
    expect(removed.expired(), "a destroyed queue");
}

int main() {
    // In a broker: a file. This database is in memory, and lasts as long as one connection is open.
    const char* path = "file:/broker?vfs=memdb";
    Mailbox unused;
    const Database keep_alive(path, unused);

    const queuecore::Usage memory(1'000'000);
    {
        Demo demo(path, memory);
        keep_up(demo);
        build_a_backlog(demo);
    }
    Demo demo(path, memory); // a restart: only the database remains
    send_duplicates(demo);
    fail_a_read(demo);
    lose_a_consumer(demo);
    purge_and_fail_a_write(demo);
    remove_a_busy_queue(demo);
    expect_equal(memory.bytes(), 0, "bytes in use");
}
// prints: received 1 to 500; 0 left
// prints: received 501 to 700; 310 left
// prints: received 701 to 1000; 10 left
// prints: received 1012 to 1020; 0 left
// prints: received 1011 to 1011; 0 left
