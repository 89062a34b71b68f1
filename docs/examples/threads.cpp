// A broker with two event loops and two shared groups. Clients connect to any loop, whatever the group of their queue.
// Each queue has a backlog, two producers, a read that hangs, and a consumer that reconnects to the other loop again and again.
#include "event_loop.hpp"
#include <queuecore/shared_group.hpp>

#include <array>
#include <cassert>
#include <iostream>

using namespace std::chrono_literals;
namespace owning = queuecore::owning;
using Clock = std::chrono::steady_clock;
using Body = std::shared_ptr<const std::string>; // sockets and writes share it without a copy

constexpr std::size_t prefetch = 10;
constexpr auto read_timeout = 200ms; // in a broker: far longer than any healthy read
constexpr int stored = 100, sent_by_each = 200;

std::size_t size_of(const std::string& text) { return sizeof(Body) + sizeof(std::string) + text.size() + QC_MESSAGE_OVERHEAD_BYTES; }

struct ReadTimeout : std::exception {};

struct Threads {
    std::array<EventLoop, 2> loops;
    EventLoop disk;
    std::atomic<int> acknowledged{0}, redelivered{0}, timeouts{0};
};

// Stands in for your database. Only the disk's thread uses it, and never under a group's lock.
struct Journal {
    void read(const std::shared_ptr<owning::DeferredPage<Body>>& page) {
        if (!hung_read) {
            hung_read = page;
            return;
        }
        hung_read->finish(); // too late, so the group ignores this empty page
        for (auto row = rows.lower_bound(page->first()); row != rows.end(); ++row) {
            if (!page->add(row->first, size_of(row->second), std::make_shared<std::string>(row->second))) break;
        }
        page->finish();
    }

    std::map<std::uint64_t, std::string> rows;
    std::shared_ptr<owning::DeferredPage<Body>> hung_read;
};

class Queue : public std::enable_shared_from_this<Queue> {
  public:
    using Shared = owning::SharedGroup<Body, Queue>;

    Queue(Threads& threads, Shared& home) : threads_(threads), home_(home) {
        while (last_sequence_ < stored) journal_.rows[++last_sequence_] = "from before the restart";
    }

    // ---- Any thread may call these. Each takes the lock.

    void open() {
        home_.with([this](Shared::Group& group) {
            id_ = group.add_queue(shared_from_this());
            group.open(id_, 1, last_sequence_);
            usage_ = group.usage(id_);
        });
    }

    // Waits for memory without blocking. `resume` runs on the producer's loop: read its next message only then.
    void publish(EventLoop& loop, const Body& body, const EventLoop::Task& resume) {
        usage_->admit_async(size_of(*body), [this, &loop, body, resume](qc_status status) {
            if (status != QC_OK) return; // the queue was removed
            // This callback can run under the lock of any group, so it only posts.
            loop.post([this, body, resume] {
                accept(body, usage_->adopt(size_of(*body)));
                resume();
            });
        });
    }

    // A new connection takes the queue over. The queue stays in its group.
    void connect() {
        home_.with([this](Shared::Group& group) {
            connection_ += 1;
            credit_ = prefetch;
            group.requeue_all(id_);
            serve(group);
        });
    }

    // Returns false for a connection that has lost its queue: the new one may have the same message in flight.
    bool acknowledge(unsigned connection, std::uint64_t sequence) {
        return home_.with([&](Shared::Group& group) {
            if (connection != connection_ || group.ack(id_, sequence) != owning::Settled::done) return false;
            assert(sequence == last_acknowledged_ + 1);
            last_acknowledged_ = sequence;
            threads_.disk.post([this, sequence] { journal_.rows.erase(sequence); });
            credit_ += 1;
            serve(group);
            return true;
        });
    }

    // The deadline is that of the newest read, and fail_read() keeps a page that has ended.
    void check_deadline() {
        home_.with([this](Shared::Group& group) {
            if (Clock::now() > read_deadline_) group.fail_read(id_, std::make_exception_ptr(ReadTimeout()));
        });
    }

    // ---- These run under the lock, so they leave all slow work to other threads.

    void read(owning::Page<Body>& page) {
        read_deadline_ = Clock::now() + read_timeout;
        threads_.disk.post([this, deferred = page.defer()] { journal_.read(deferred); });
    }

    void serve(Shared::Group& group) {
        try {
            group.pull(id_, credit_, [this](const owning::Delivery<Body>& message) {
                EventLoop& of_socket = threads_.loops[connection_ % 2];
                of_socket.post([this, to = connection_, sequence = message.sequence, body = message.body] { send(to, sequence, *body); });
                credit_ -= 1;
                if (message.redeliveries > 0) threads_.redelivered += 1;
            });
        } catch (const ReadTimeout&) {
            threads_.timeouts += 1; // a broker logs it; the queue is ready again within two ticks
        }
    }

  private:
    // The sequence and the push share one lock, since pushes must be in order. The write does not hold it.
    void accept(const Body& body, queuecore::Reservation memory) {
        const std::uint64_t sequence = home_.with([&](Shared::Group& group) {
            group.push_reserved(id_, last_sequence_ + 1, std::move(memory), body, owning::Write::uncommitted);
            return ++last_sequence_;
        });
        threads_.disk.post([this, sequence, body] {
            journal_.rows[sequence] = *body;
            home_.with([&](Shared::Group& group) { group.committed(id_, sequence); });
        });
    }

    // Stands in for the socket and the client. After each 100 messages, that reconnects instead of acknowledging.
    void send(unsigned connection, std::uint64_t sequence, const std::string& /*text*/) {
        if (sequence == 100 * connection) {
            connect();
        } else if (acknowledge(connection, sequence)) {
            threads_.acknowledged += 1;
        }
    }

    Threads& threads_;
    Shared& home_;
    Journal journal_;
    qc_queue_id id_ = 0;
    std::shared_ptr<queuecore::Usage> usage_;
    // The group's lock guards the rest.
    std::uint64_t last_sequence_ = 0, last_acknowledged_ = 0;
    unsigned connection_ = 0;
    std::size_t credit_ = 0;
    Clock::time_point read_deadline_;
};

void produce(Queue& queue, EventLoop& loop, int messages) {
    if (messages == 0) return;
    queue.publish(loop, std::make_shared<std::string>(500, 'x'), [&queue, &loop, messages] { produce(queue, loop, messages - 1); });
}

int main() {
    Threads threads; // they outlive the groups, which post to them
    queuecore::Usage memory(100'000);
    std::array<std::optional<Queue::Shared>, 2> groups;
    for (std::size_t i = 0; i < groups.size(); ++i) {
        const auto serve = [](Queue::Shared::Group& group, qc_queue_id /*id*/, Queue& queue) { queue.serve(group); };
        const auto wake = [&loop = threads.loops[i], &group = groups[i]] { loop.post([&group] { group->poll(); }); };
        groups[i].emplace(memory, serve, wake);
    }

    queuecore::Reservation burst = memory.try_acquire(100'000); // makes the producers wait at first
    std::vector<std::shared_ptr<Queue>> queues;
    for (const std::string name : {"books", "games", "tools", "toys"}) {
        Queue::Shared& home = *groups[std::hash<std::string>()(name) % groups.size()];
        Queue& queue = *queues.emplace_back(std::make_shared<Queue>(threads, home));
        queue.open();
        queue.connect();
        for (EventLoop& loop : threads.loops) produce(queue, loop, sent_by_each);
    }
    assert(memory.stats().waiting >= 8);
    burst.release();

    // This thread is the timer.
    while (threads.acknowledged < 4 * (stored + 2 * sent_by_each)) {
        std::this_thread::sleep_for(20ms);
        for (const auto& queue : queues) queue->check_deadline();
        for (auto& group : groups) {
            for (const auto& failure : group->tick()) std::cerr << "serving queue " << failure.queue << " has failed\n";
        }
    }

    for (EventLoop& loop : threads.loops) loop.stop();
    threads.disk.stop();
    assert(groups[0]->stats().loaded + groups[1]->stats().loaded >= 4 * stored);
    assert(threads.timeouts >= 4);
    assert(threads.redelivered >= 4);
    std::cout << threads.acknowledged << " messages, each acknowledged once and in order\n";
}
// prints: 2000 messages, each acknowledged once and in order
