// A SQLite store that fails on demand, and a record of what the clients and the log have seen.
#ifndef QUEUECORE_TESTS_EXAMPLES_FIXTURE_HPP
#define QUEUECORE_TESTS_EXAMPLES_FIXTURE_HPP

#include "../../event_loop.hpp"
#include "../../store/message_store.hpp"
#include "../../store/temporary_file.hpp"
#include "../../store/writer.hpp"
#include "disk.hpp"
#include "../../../tests/harness/test_case.hpp"

using namespace example;
using namespace std::chrono_literals;

inline void wait_until(const std::function<bool()>& is_done) {
    while (!is_done()) std::this_thread::sleep_for(1ms);
}

// Gives something that must not happen the time to do so.
inline void let_time_pass() { std::this_thread::sleep_for(30ms); }

inline Body order(int number, std::size_t bytes = 1000) {
    return make_body(std::to_string(number), std::string(bytes, static_cast<char>(number)));
}

// It ends a quotation and a line, clears a terminal, and has a null character, a Unicode line break and invalid UTF-8.
inline const std::string forging_name = std::string("ü\"\r\nforged\x1b[2J") + '\0' + "\u2028\xff";
inline const std::string logged_forging_name = R"("ü\"\r\nforged\u{1b}[2J\u{0}\u{2028}\x{ff}")";

enum class Acks { all, none };

// Any thread may call it.
class Fixture {
  public:
    Fixture() {
        disk::reset();
        store.emplace(file.path());
        log_.clear();
        log_error = [](const char* operation, const char* reason) {
            const std::lock_guard lock(mutex_);
            log_ += std::string(operation) + ": " + reason + "\n";
        };
        log_warning = [](const std::string& text) { log_error("warning", text.c_str()); };
    }
    ~Fixture() {
        CHECK_EQUAL(memory.bytes(), ballast_bytes_);
        CHECK(may_lose_rows || !has_logged("have left out")); // no correct path of a broker may stop a queue
    }

    // From this usage, the group releases sent bodies. Call it at most once, after setting the limit.
    void fill_half_of_memory() {
        ballast_bytes_ = memory.limit() / 2;
        memory.increase(ballast_bytes_);
    }

    // Runs statements in one transaction, on a connection of its own.
    void sql(const std::vector<std::string>& statements) const {
        observe([&](Sqlite& database) {
            database.run("BEGIN IMMEDIATE");
            for (const std::string& statement : statements) database.run(statement.c_str());
            database.run("COMMIT");
        });
    }
    std::uint64_t number(const std::string& query) const {
        std::uint64_t result = 0;
        observe([&](Sqlite& database) { result = database.number(query.c_str()); });
        return result;
    }
    std::uint64_t count_rows(const std::string& table = "messages") const { return number("SELECT count(*) FROM " + table); }

    void check_saved_total() const {
        CHECK_EQUAL(number("SELECT bytes - (SELECT total(length(id) + length(body) + 32) FROM messages) FROM totals"), 0);
    }

    // Replaces this fixture's database with what a crash of another one's broker would leave at this moment.
    void copy_database_of(const Fixture& crashed) {
        store.reset();
        for (const char* suffix : {"", "-wal", "-shm"}) std::filesystem::remove(file.path() + suffix);
        crashed.observe([this](Sqlite& database) { database.run(("VACUUM INTO '" + file.path() + "'").c_str()); });
    }

    // Deletes messages without the broker's knowledge.
    void lose_rows(int first, int last) {
        may_lose_rows = true;
        const std::string orders = std::to_string(first) + " AND " + std::to_string(last);
        const std::string statement = "DELETE FROM messages WHERE CAST(CAST(id AS TEXT) AS INTEGER) BETWEEN " + orders;
        const auto erase = [&](Sqlite& database) {
            database.run(statement.c_str());
            CHECK_EQUAL(sqlite3_changes(database.handle()), last - first + 1);
        };
        observe(erase);
    }

    void fail_inserts(const std::string& condition = "true", const std::string& call = "io_error(1)") const {
        sql({"CREATE TRIGGER bad_inserts BEFORE INSERT ON messages WHEN " + condition + " BEGIN SELECT " + call + "; END"});
    }
    void fail_deletes() const { sql({"CREATE TRIGGER bad_deletes BEFORE DELETE ON messages BEGIN SELECT io_error(1); END"}); }
    void repair_inserts() const { sql({"DROP TRIGGER bad_inserts"}); }
    void repair_deletes() const { sql({"DROP TRIGGER bad_deletes"}); }

    // Reads get the result of this query, and writes fail.
    void replace_table(const std::string& query) const {
        sql({"ALTER TABLE messages RENAME TO hidden", "CREATE VIEW messages AS " + query,
             "CREATE TRIGGER no_inserts INSTEAD OF INSERT ON messages BEGIN SELECT io_error(1); END",
             "CREATE TRIGGER no_deletes INSTEAD OF DELETE ON messages BEGIN SELECT io_error(1); END"});
    }
    void hang_reads() const {
        replace_table("WITH RECURSIVE endless(n) AS (SELECT 1 UNION ALL SELECT n FROM endless)"
                      " SELECT * FROM hidden WHERE (SELECT count(*) FROM endless)");
    }
    void restore_table() const { sql({"DROP VIEW messages", "ALTER TABLE hidden RENAME TO messages"}); }

    Confirm count_outcome() {
        return [this](Outcome outcome) { ++(outcome == Outcome::stored ? stored : outcome == Outcome::rejected ? rejected : unknown); };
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

    static bool has_logged(const std::string& text) {
        const std::lock_guard lock(mutex_);
        return log_.find(text) != std::string::npos;
    }
    static void wait_for_log(const std::string& text) {
        wait_until([&] { return has_logged(text); });
    }

    TemporaryFile file;
    StoreLimits limits; // a restart applies these
    std::optional<MessageStore> store;
    queuecore::Usage memory{100'000};
    bool may_lose_rows = false;
    std::atomic<int> stored{0}, rejected{0}, unknown{0}, failures{0};

  private:
    void observe(const std::function<void(Sqlite&)>& work) const {
        disk::is_observer = true;
        {
            Sqlite database(file.path());
            work(database);
        }
        disk::is_observer = false;
    }

    static inline std::mutex mutex_; // guards the two below
    static inline std::string log_;
    std::map<std::string, std::vector<int>> deliveries_;
    std::uint64_t ballast_bytes_ = 0;
};

#endif
