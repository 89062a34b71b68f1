// A producer's request at a tracker, either for memory or for a low-watermark notification.
#ifndef QUEUECORE_TESTS_TRACE_REQUEST_HPP
#define QUEUECORE_TESTS_TRACE_REQUEST_HPP

#include "../harness/check.h"
#include "events.hpp"
#include <queuecore.h>

// Ask once, and then call `finish`.
class Request {
  public:
    Request(int id, qc_usage* usage, Events& events) : id_(id), usage_(usage), events_(events) {}
    Request(const Request&) = delete;
    Request& operator=(const Request&) = delete;

    void reserve(std::uint64_t bytes) {
        note_call("reserve_async", bytes, qc_usage_reserve_async(usage_, bytes, on_outcome, this, &ticket_));
    }
    void admit(std::uint64_t bytes) { note_call("admit_async", bytes, qc_usage_admit_async(usage_, bytes, on_outcome, this, &ticket_)); }

    void try_reserve(std::uint64_t bytes) {
        const qc_status status = qc_usage_try_reserve(usage_, bytes);
        if (status == QC_OK) state_ = State::granted;
        note_call("try_reserve", bytes, status);
    }

    void notify_below(std::int32_t percent) {
        const qc_status status = qc_usage_notify_below(usage_, percent, on_outcome, this, &ticket_);
        if (status != QC_OK) state_ = State::failed;
        events_.add("notify_below", {{"request", id_}, {"percent", percent}, {"status", status}});
    }

    bool is_waiting() const { return state_ == State::waiting; }

    // Cancels the request if it is waiting, and releases any bytes that it was granted.
    void finish() {
        events_.add("finish", {{"request", id_}});
        if (state_ == State::waiting) CHECK_EQUAL(qc_usage_cancel(usage_, ticket_), QC_OK);
        if (state_ == State::granted) CHECK_EQUAL(qc_usage_decrease(usage_, bytes_), QC_OK);
    }

  private:
    enum class State { waiting, granted, failed };

    static void on_outcome(void* context, qc_status status) {
        Request& request = *static_cast<Request*>(context);
        request.state_ = status == QC_OK ? State::granted : State::failed;
        request.events_.add("outcome", {{"request", request.id_}, {"status", status}});
    }

    void note_call(std::string_view call, std::uint64_t bytes, qc_status status) {
        bytes_ = bytes;
        if (status != QC_OK) state_ = State::failed;
        events_.add(call, {{"request", id_}, {"bytes", bytes}, {"status", status}});
    }

    const int id_;
    qc_usage* const usage_;
    Events& events_;
    State state_ = State::waiting;
    std::uint64_t bytes_ = 0;
    std::uint64_t ticket_ = 0;
};

#endif
