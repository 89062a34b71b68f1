// The steps of the benchmarks, for compare.sh: Callgrind counts the instructions of each row.
#include "../cursor/setups.hpp"
#include "count.hpp"

namespace {

template <typename Setup>
void count(const char* name, void (Setup::*step)()) {
    constexpr int size = 1'000, steps = 10'000;
    Setup setup(size);
    count_instructions(name, steps, [&] { (setup.*step)(); });
}

// Consumers pull 32 messages at a time, and the store returns whole pages.
struct Batches : queuecore::Store {
    queuecore::Usage broker{1 << 30};
    queuecore::Cursor cursor;
    std::array<qc_message, 32> batch{};
    std::uint64_t last = 0;

    explicit Batches(std::size_t room) : cursor(queuecore::Usage(room * body_bytes, &broker), *this) {}
    std::size_t fetch(std::uint64_t first, std::uint64_t, std::size_t most, std::uint64_t, qc_message* out) override {
        for (std::size_t i = 0; i < most; ++i) out[i] = {first + i, 0, body_bytes, 0};
        return most;
    }
    void consume() {
        const std::size_t pulled = cursor.pull(batch.data(), batch.size());
        for (std::size_t i = 0; i < pulled; ++i) require(cursor.ack(batch[i].sequence));
    }
    void cached() {
        for (std::size_t i = 0; i < batch.size(); ++i) require(cursor.push({++last, 0, body_bytes, 0}));
        consume();
    }
    void stored() {
        if (last == 0) cursor.open(1, last = 1 << 30);
        consume();
    }
};

// The code paths of a busy broker, whose store completes reads asynchronously.
struct Busy : queuecore::Store {
    queuecore::Usage broker{1 << 30}, memory{0, &broker};
    queuecore::Cursor cursor{memory, *this};
    std::array<qc_message, 32> page{};
    std::uint64_t last = 0;

    explicit Busy(std::size_t /*size*/) {}
    std::size_t fetch(std::uint64_t first, std::uint64_t, std::size_t, std::uint64_t, qc_message*) override {
        for (qc_message& message : page) message = {first++, 0, body_bytes, 0};
        return QC_FETCH_STARTED;
    }
    void consume_one() {
        qc_message message{};
        require(cursor.pull(&message, 1) == 1 && cursor.ack(message.sequence));
    }
    void commit() {
        queuecore::Reservation bytes = memory.try_acquire(body_bytes);
        require(cursor.push_reserved({++last, 0, body_bytes, 0}, bytes, true));
        cursor.committed(last);
        consume_one();
    }
    void push_behind_backlog() {
        if (last == 0) cursor.open(1, last = 1'000);
        require(!cursor.push({++last, 0, body_bytes, 0}));
    }
    void borrow_for_push() {
        if (last == 0) broker.increase(1 << 30);
        qc_message none{};
        require(cursor.pull(&none, 1) == 0 && cursor.push({++last, 0, body_bytes, 0}));
        consume_one();
    }
    void borrow_page() {
        if (last == 0) {
            broker.increase(1 << 30);
            cursor.open(1, last = 1 << 30);
        }
        std::array<qc_message, 32> batch{};
        require(cursor.pull(batch.data(), batch.size()) == 0);
        cursor.fetched(page.data(), page.size());
        require(cursor.pull(batch.data(), batch.size()) == batch.size());
        for (const qc_message& message : batch) require(cursor.ack(message.sequence));
    }
};

struct Trackers {
    queuecore::Usage broker, queue{0, &broker};

    explicit Trackers(std::size_t room) : broker(room * body_bytes) {}
    void increase() {
        queue.increase(body_bytes);
        require(broker.percent() == 0);
        queue.decrease(body_bytes);
    }
    void reserve() {
        require(queue.try_reserve(body_bytes));
        queue.decrease(body_bytes);
    }
};

struct Requests {
    queuecore::Usage broker{1 << 30}, queue{0, &broker};
    std::uint64_t ticket = 0;

    explicit Requests(std::size_t waiting) {
        broker.increase(1 << 30);
        for (std::size_t i = 0; i < waiting; ++i) ask();
    }
    void ask() {
        require(qc_usage_reserve_async(queue.c_ptr(), body_bytes, [](void*, qc_status) {}, nullptr, &ticket) == QC_OK);
    }
    void cancel() { ask(), require(qc_usage_cancel(queue.c_ptr(), ticket) == QC_OK); }
    void serve() { ask(), broker.decrease(body_bytes); }
};

} // namespace

int main() {
    count("32 cached messages", &Batches::cached);
    count("32 messages of a backlog", &Batches::stored);
    count("push, pull, ack", &IdleQueues::pass);
    count("reserve, push, commit, ack", &Busy::commit);
    count("push behind a backlog", &Busy::push_behind_backlog);
    count("wait, borrow for a push, ack", &Busy::borrow_for_push);
    count("32 borrowed, read later", &Busy::borrow_page);
    count("create, destroy", &IdleQueues::create);
    count("read, ack and wait, in turn", &WaitingQueues::serve);
    count("end a wait, wait again", &WaitingQueues::wait_again);
    count("push, pull, ack the oldest", &HeldMessages::slide);
    count("requeue both ends, pull them", &HeldMessages::requeue);
    count("requeue, evict, read again", &HeldMessages::evict);
    count("push two, remove, clear", &HeldMessages::purge);
    count("increase, percent, decrease", &Trackers::increase);
    count("reserve, decrease", &Trackers::reserve);
    count("reserve_async, cancel", &Requests::cancel);
    count("reserve_async, serve", &Requests::serve);
}
