// Runs the cache's reads in SQLite, with one thread and one connection per slot.
#ifndef FAN_OUT_READ_WORKERS_HPP
#define FAN_OUT_READ_WORKERS_HPP

#include "../event_loop.hpp"
#include "database.hpp"

namespace fan_out {

class ReadWorkers final : public LogStore {
  public:
    using OnEnd = std::function<void(const std::shared_ptr<Read>&)>;

    /// A worker calls `on_end` after each query, whether or not it has succeeded.
    ReadWorkers(const std::string& path, std::size_t count, OnEnd on_end) : on_end_(std::move(on_end)) {
        while (workers_.size() < count) workers_.emplace_back(path);
    }
    ~ReadWorkers() override {
        for (const Worker& worker : workers_) sqlite3_interrupt(worker.connection.handle());
    }

    void start(std::shared_ptr<Read> read) override {
        reads_ += 1;
        Worker& worker = workers_[read->slot];
        worker.thread.post([this, &worker, read] {
            try {
                Database::fill(worker.connection, *read);
            } catch (const std::exception& error) {
                const std::string operation = "reading log " + std::to_string(read->log) + " from " + std::to_string(read->first);
                example::log_error(operation.c_str(), error.what());
            }
            on_end_(read);
        });
    }

    // The cache reuses a slot only after its read is finished, so this cannot interrupt a later query.
    void cancel(const Read& read) override { sqlite3_interrupt(workers_[read.slot].connection.handle()); }

    std::uint64_t reads() const { return reads_; }

  private:
    struct Worker {
        explicit Worker(const std::string& path) : connection(path, corruption_advice) {}
        example::Sqlite connection;
        example::EventLoop thread;
    };

    const OnEnd on_end_;
    std::deque<Worker> workers_;
    std::uint64_t reads_ = 0;
};

} // namespace fan_out

#endif
