// Stands in for your database. It keeps its rows in memory, so nothing survives a restart.
#ifndef EXAMPLE_THREADS_MEMORY_STORE_HPP
#define EXAMPLE_THREADS_MEMORY_STORE_HPP

#include "../event_loop.hpp"
#include "store.hpp"

#include <map>

namespace example {

class MemoryStore : public Store {
  public:
    void start(OnBatch on_batch) override { on_batch_ = std::move(on_batch); }

    // The changes that arrive during one commit form the next batch.
    void submit(Change change) noexcept override {
        const std::lock_guard lock(waiting_mutex_);
        waiting_.push_back(std::move(change));
        if (waiting_.size() == 1) writer_.post([this] { commit(); });
    }

    void stop() override { writer_.stop(); }

    void read(std::size_t /*worker*/, qc_queue_id queue, owning::Page<Body>& page) override {
        const std::lock_guard lock(rows_mutex_);
        const auto& rows = rows_[queue];
        for (auto row = rows.lower_bound(page.first()); row != rows.end() && row->first <= page.last(); ++row) {
            const Body body = std::make_shared<std::string>(row->second);
            if (!page.add(row->first, size_of(body), body)) break;
        }
    }

    void cancel_read(std::size_t /*worker*/) override {} // these reads cannot hang

  protected:
    virtual void apply(Change& change) {
        const std::lock_guard lock(rows_mutex_);
        if (change.body) rows_[change.queue][change.sequence] = *change.body;
        else rows_[change.queue].erase(change.sequence);
        change.is_applied = true;
    }

  private:
    std::vector<Change> take_waiting() {
        const std::lock_guard lock(waiting_mutex_);
        return std::exchange(waiting_, {});
    }

    // It holds neither mutex during the callback, which takes the group's lock and can submit further changes.
    void commit() {
        std::vector<Change> batch = take_waiting();
        for (Change& change : batch) apply(change);
        on_batch_(batch);
    }

    OnBatch on_batch_;
    std::mutex waiting_mutex_, rows_mutex_; // they are separate, so that submit() never waits for a read
    std::vector<Change> waiting_;
    std::map<qc_queue_id, std::map<std::uint64_t, std::string>> rows_;
    EventLoop writer_;
};

} // namespace example

#endif
