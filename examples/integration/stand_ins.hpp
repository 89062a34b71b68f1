// Stand-ins for the event loop, the store and the sockets that your broker already has.
#ifndef EXAMPLE_INTEGRATION_STAND_INS_HPP
#define EXAMPLE_INTEGRATION_STAND_INS_HPP

#include "paging.hpp"

#include <format>
#include <iostream>
#include <map>
#include <mutex>
#include <poll.h>
#include <sys/eventfd.h>
#include <system_error>
#include <unistd.h>

namespace integration {

using Callbacks = std::vector<std::function<void()>>;

inline void run_all(Callbacks& callbacks) {
    for (const auto& callback : std::exchange(callbacks, {})) callback();
}

class Loop : public Dispatcher {
  public:
    Loop() {
        if (wake_fd_ < 0) throw std::system_error(errno, std::generic_category(), "eventfd");
    }
    Loop(const Loop&) = delete;
    Loop& operator=(const Loop&) = delete;
    ~Loop() override { ::close(wake_fd_); }

    void wake() override { eventfd_write(wake_fd_, 1); }
    void log_error(const std::string& queue, const char* text) override { std::cerr << std::format("queue {:?}: {}\n", queue, text); }

    /// Sleeps until a wake-up or the next tick, and returns whether that tick is due.
    bool sleep() {
        const auto remaining = std::chrono::ceil<std::chrono::milliseconds>(next_tick_ - Clock::now());
        pollfd event{wake_fd_, POLLIN, 0};
        eventfd_t count = 0;
        if (poll(&event, 1, std::max(0, static_cast<int>(remaining.count()))) > 0) eventfd_read(wake_fd_, &count);
        if (Clock::now() < next_tick_) return false;
        next_tick_ = Clock::now() + std::chrono::milliseconds(10);
        return true;
    }

  private:
    using Clock = std::chrono::steady_clock;
    int wake_fd_ = eventfd(0, EFD_CLOEXEC);
    Clock::time_point next_tick_ = Clock::now();
};

// [select]
inline void select_rows(const std::map<Sequence, std::string>& rows, Page& page) {
    for (auto row = rows.lower_bound(page.first()); row != rows.end() && row->first <= page.last(); ++row) {
        const Body body = std::make_shared<std::string>(row->second);
        if (!page.add(row->first, size_of(body), body)) break;
    }
}
// [select]

/// Keeps its rows in memory, and commits the pending changes in drain().
struct MemoryStore : Store {
    struct Table {
        std::map<Sequence, std::string> rows;
        Sequence highest_ever = 0;
    };

    void insert(const std::string& queue, Sequence sequence, Body body, std::function<void(bool)> done) override {
        pending.emplace_back([this, queue, sequence, body] {
            const std::lock_guard lock(mutex);
            tables[queue].rows[sequence] = *body;
            tables[queue].highest_ever = sequence;
        });
        pending.emplace_back([done] { done(true); });
    }
    void erase(const std::string& queue, Sequence sequence, std::function<void(bool)> done) override {
        const auto was_stored = std::make_shared<bool>();
        pending.emplace_back([this, queue, sequence, was_stored] {
            const std::lock_guard lock(mutex);
            *was_stored = tables[queue].rows.erase(sequence) > 0;
        });
        pending.emplace_back([done, was_stored] { done(*was_stored); });
    }
    void drain() override { run_all(pending); }
    void select(std::size_t /*worker*/, const std::string& queue, Page& page) override {
        const std::lock_guard lock(mutex);
        select_rows(tables[queue].rows, page);
    }
    void cancel_select(std::size_t /*worker*/) override {} // these queries cannot hang

    /// A real store saves these totals with each commit, so that a restart needs no scan.
    Paging::Stored recover(const std::string& queue) {
        const std::lock_guard lock(mutex);
        const Table& table = tables[queue];
        Paging::Stored stored{table.rows.empty() ? 0 : table.rows.begin()->first, table.highest_ever, table.rows.size()};
        for (const auto& row : table.rows) stored.body_bytes += row.second.size();
        return stored;
    }

    Callbacks pending;
    std::mutex mutex; // guards the tables against the read pool's workers
    std::map<std::string, Table> tables;
};

/// Records what each client is sent.
struct MemorySockets : Sockets {
    struct Write {
        Sequence sequence;
        Body body;
        bool is_redelivered;
        std::function<void()> done;
    };
    struct Client {
        std::vector<Write> unsent;
        std::map<PublishId, bool> confirms;
        bool is_paused = false, is_closed = false;
    };

    void write(Connection to, Sequence sequence, Body body, bool is_redelivered, std::function<void()> done) override {
        if (!clients[to].is_closed) clients[to].unsent.push_back({sequence, body, is_redelivered, done});
    }
    void confirm(Connection to, PublishId id, bool is_stored) override {
        if (!clients[to].is_closed) clients[to].confirms[id] = is_stored;
    }
    void pause_publishes(Connection connection, bool is_paused) override { clients[connection].is_paused = is_paused; }
    void close(Connection connection) override {
        clients[connection].unsent.clear();
        if (!std::exchange(clients[connection].is_closed, true)) closed.push_back(connection);
    }

    /// Completes a connection's writes, and returns them.
    std::vector<Write> receive(Connection connection) {
        std::vector<Write> writes = std::exchange(clients[connection].unsent, {});
        for (const Write& write : writes) write.done();
        return writes;
    }

    std::map<Connection, Client> clients;
    std::vector<Connection> closed; // for the loop to report
};

} // namespace integration

#endif
