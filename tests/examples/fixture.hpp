// A SQLite store that fails on demand, and a record of what the clients and the log have seen.
#ifndef QUEUECORE_TESTS_EXAMPLES_FIXTURE_HPP
#define QUEUECORE_TESTS_EXAMPLES_FIXTURE_HPP

#include "../../docs/examples/store/message_store.hpp"
#include "../../docs/examples/store/temporary_file.hpp"
#include "../../docs/examples/store/writer.hpp"
#include "runner.hpp"

using namespace std::chrono_literals;

inline void wait_until(const std::function<bool()>& is_done) {
    while (!is_done()) std::this_thread::sleep_for(1ms);
}

inline Body order(int number, std::size_t bytes = 1000) {
    return make_body(std::to_string(number), std::string(bytes, static_cast<char>(number)));
}

enum class Acks { all, none };

// Any thread may call it.
class Fixture {
  public:
    Fixture() {
        store.run("PRAGMA synchronous = OFF");
        log_.clear();
        log_error = [](const char* operation, const char* reason) {
            const std::lock_guard lock(mutex_);
            log_ += std::string(operation) + ": " + reason + "\n";
        };
    }
    ~Fixture() { CHECK_EQUAL(memory.bytes(), 0); }

    void fail_inserts(const std::string& condition = "true") {
        const std::string action = " BEGIN SELECT raise(ABORT, 'injected'); END";
        store.run(("CREATE TRIGGER fault BEFORE INSERT ON messages WHEN " + condition + action).c_str());
    }
    void fail_deletes() {
        store.run("CREATE TRIGGER fault BEFORE DELETE ON messages BEGIN SELECT raise(ABORT, 'injected'); END");
    }
    void repair_writes() { store.run("DROP TRIGGER fault"); }

    // Reads get the result of this query, and writes fail.
    void replace_table(const std::string& query) {
        store.run("ALTER TABLE messages RENAME TO hidden");
        store.run(("CREATE VIEW messages AS " + query).c_str());
    }
    void hang_reads() {
        replace_table("WITH RECURSIVE endless(n) AS (SELECT 1 UNION ALL SELECT n FROM endless)"
                      " SELECT * FROM hidden WHERE (SELECT count(*) FROM endless)");
    }
    void restore_table() {
        store.run("DROP VIEW messages");
        store.run("ALTER TABLE hidden RENAME TO messages");
    }

    std::uint64_t count_rows(const std::string& table = "messages") const {
        std::uint64_t count = 0;
        Sqlite(file.path()).query(("SELECT count(*) FROM " + table).c_str(), [&](const auto& row) {
            count = row.number(0);
            return false;
        });
        return count;
    }

    Confirm count_outcome() {
        return [this](Outcome outcome) {
            ++(outcome == Outcome::stored ? stored : outcome == Outcome::rejected ? rejected : unknown);
        };
    }
    void wait_for_stored(int count) const {
        wait_until([&] { return stored + rejected + unknown >= count; });
        CHECK_EQUAL(stored, count);
    }

    void record_delivery(const std::string& queue, const Body& body) {
        CHECK(body->text == order(std::stoi(body->id))->text);
        const std::lock_guard lock(mutex_);
        deliveries_[queue].push_back(std::stoi(body->id));
    }
    std::vector<int> take_deliveries(const std::string& queue, std::size_t at_least) {
        wait_until([&] {
            const std::lock_guard lock(mutex_);
            return deliveries_[queue].size() >= at_least;
        });
        const std::lock_guard lock(mutex_);
        return std::exchange(deliveries_[queue], {});
    }
    void expect_deliveries(const std::string& queue, int first, int last) {
        for (const int number : take_deliveries(queue, last - first + 1)) CHECK_EQUAL(number, first++);
        CHECK_EQUAL(first - 1, last);
    }

    static void wait_for_log(const std::string& text) {
        wait_until([&] {
            const std::lock_guard lock(mutex_);
            return log_.find(text) != std::string::npos;
        });
    }

    TemporaryFile file;
    MessageStore store{file.path()};
    queuecore::Usage memory{100'000};
    std::size_t write_budget = 16 * size_of(order(1));
    std::chrono::milliseconds read_timeout = 1h;
    int release_percent = 50;
    std::atomic<int> stored{0}, rejected{0}, unknown{0};

  private:
    static inline std::mutex mutex_; // guards the two below
    static inline std::string log_;
    std::map<std::string, std::vector<int>> deliveries_;
};

#endif
