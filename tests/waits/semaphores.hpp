// Two ways to give memory to flows, with the same calls: the library's trackers, and a FIFO semaphore as the yardstick.
#ifndef QUEUECORE_TESTS_WAITS_SEMAPHORES_HPP
#define QUEUECORE_TESTS_WAITS_SEMAPHORES_HPP

#include "flow.hpp"
#include <queuecore.hpp>

#include <deque>

class Trackers {
  public:
    Trackers(Bytes limit, Bytes never_freed, std::size_t queues, std::chrono::seconds stall_timeout) : limit_(limit), broker_(limit) {
        broker_.increase(never_freed);
        broker_.set_stall_timeout(stall_timeout);
        while (queues_.size() < queues) queues_.emplace_back(0, &broker_);
    }

    void ask(std::size_t queue, Flow& flow) {
        queues_[queue].reserve_async(flow.size, [&flow](qc_status status) {
            if (status == QC_OK) flow.grant();
        });
    }
    void release(std::size_t queue, Bytes bytes) { queues_[queue].decrease(bytes); }
    void tick() { broker_.tick(); }
    bool has_free(Bytes bytes) const { return broker_.bytes() + bytes <= limit_; }

  private:
    Bytes limit_;
    queuecore::Usage broker_;
    std::deque<queuecore::Usage> queues_;
};

class Fifo {
  public:
    explicit Fifo(Bytes free_bytes) : free_bytes_(free_bytes) {}

    void ask(std::size_t /*queue*/, Flow& flow) {
        waiting_.push_back(&flow);
        grant_in_order();
    }
    void release(std::size_t /*queue*/, Bytes bytes) {
        free_bytes_ += bytes;
        grant_in_order();
    }
    void tick() {}
    bool has_free(Bytes bytes) const { return bytes <= free_bytes_; }

  private:
    void grant_in_order() {
        while (!waiting_.empty() && has_free(waiting_.front()->size)) {
            free_bytes_ -= waiting_.front()->size;
            waiting_.front()->grant();
            waiting_.pop_front();
        }
    }

    Bytes free_bytes_;
    std::deque<Flow*> waiting_;
};

#endif
