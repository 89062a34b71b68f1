// One queue of the simulated broker, with its producers, its operator and its consumer.
#ifndef QUEUECORE_TESTS_LOADS_QUEUE_HPP
#define QUEUECORE_TESTS_LOADS_QUEUE_HPP

#include "store.hpp"

// Counts across all brokers, whether a workload measures them or not, as the instructions of a process do.
inline Count all_deliveries = 0;

// Stands between a queue and its consumers, if a broker does more than pass each message on at once; see sockets.hpp.
class Dispatcher {
  public:
    virtual ~Dispatcher() = default;
    virtual bool may_start_pull(std::uint64_t next_sequence) = 0;
    virtual std::size_t credit(std::uint64_t next_sequence) = 0;
    virtual void send(const qc_message& message, const Schedule::Event& on_received) = 0;
    virtual void settle(std::uint64_t sequence) = 0;
};

// `Group` is queuecore::Group, or has the same calls, as OwningGroup and the competitors do.
template <typename Group>
class BasicQueue : public QueueStore {
  public:
    // The store has `stored` messages from before a restart.
    BasicQueue(World& world, Group& group, const Messages& messages, std::uint64_t stored)
        : QueueStore(world, messages, stored), group_(group) {
        open();
    }

    queuecore::Usage& usage() const { return *group_.usage(id_); }

    void set_read_ahead(bool is_on) { group_.set_read_ahead(id_, is_on); }

    qc_cursor_stats stats() const { return group_.queue_stats(id_); }

    // ---- Producers

    // Pushes a message as uncommitted.
    Sequence begin_write() {
        push(append(true));
        return table.last();
    }

    // The same, with push_reserved if the memory is free.
    void begin_write_and_try_to_reserve() {
        const Row& row = append(true);
        if (queuecore::Reservation bytes = usage().try_acquire(row.bytes)) push_reserved(row, bytes);
        else push(row);
    }

    void commit(Sequence sequence) {
        table.at(sequence).is_uncommitted = false;
        group_.committed(id_, sequence);
    }

    void roll_back(Sequence sequence) {
        table.at(sequence).is_uncommitted = false;
        table.erase(sequence);
        group_.aborted(id_, sequence);
    }

    // Adds a message whose write takes some time.
    void write(Nanoseconds time) {
        if (time == 0) return push_committed(1);
        world_.schedule.after(time, [this, sequence = begin_write()] { commit(sequence); });
    }

    // The same, for a message whose bytes the queue's tracker has granted.
    void write_reserved(Nanoseconds time) {
        queuecore::Reservation bytes = usage().adopt(messages_.bytes);
        const Row& row = append(time > 0);
        const bool is_kept = push_reserved(row, bytes);
        if (time == 0) return;
        bytes.detach();
        world_.schedule.after(time, [this, row, is_kept] {
            commit(row.sequence);
            if (!is_kept) usage().decrease(row.bytes);
        });
    }

    void push_if_reserved() {
        if (usage().try_reserve(messages_.bytes)) write_reserved(0);
    }

    void push_committed(std::uint64_t count) {
        for (std::uint64_t i = 0; i < count; ++i) push(append(false));
    }

    // Starts a producer with random pauses.
    void produce(std::uint64_t per_second, bool reserves) {
        world_.schedule.after(world_.dice.exponential(second / per_second), [this, per_second, reserves] {
            if (reserves) {
                when_admitted([this] { write_reserved(time_until_commit()); });
            } else {
                write(time_until_commit());
            }
            produce(per_second, reserves);
        });
    }

    // Starts a producer that is faster than the disk, and that only `admit` slows down.
    void flood() {
        when_admitted([this] {
            const Nanoseconds now = world_.schedule.now();
            Nanoseconds& end = world_.disk.flooded_until;
            end = std::max(end, now) + messages_.bytes * second / world_.disk.bytes_per_second;
            write_reserved(end - now);
            flood();
        });
    }

    // ---- Operators

    void expire(Sequence sequence) {
        table.erase(sequence);
        free_body(group_.remove_message(id_, sequence));
    }

    void expire_oldest(Count count) {
        for (; count > 0; --count) expire(table.oldest());
    }

    // Fails every read that reaches one of these messages. Only a read of one message can tell which it is. The broker then
    // removes that, and pulls again if `pulls_at_once`, instead of waiting for next_ready.
    void corrupt(Sequence first_corrupt, Sequence last_corrupt, bool pulls_at_once) {
        before_read = [=, this](Sequence first, std::size_t max_messages) {
            first = std::max(first, table.next());
            if (first + max_messages > first_corrupt && first <= last_corrupt) throw StoreError{max_messages == 1 ? first : 0};
        };
        remove_corrupt_ = [=, this](Sequence sequence) {
            expire(sequence);
            if (pulls_at_once) world_.schedule.after(100 * microsecond, [this] { dispatch(); });
        };
    }

    // Keeps the messages in flight. No write may be uncommitted.
    void purge() {
        while (table.has_deliverable()) table.erase(table.next());
        group_.clear(id_);
    }

    // The result of a read in progress will be ignored.
    void remove() {
        group_.requeue_all(id_); // so that the group discards the bodies in flight too
        group_.remove_queue(std::exchange(id_, 0));
    }

    // Follows the recipe for a seek or a failover. The consumer and the uncommitted writes are lost.
    void recreate(Sequence first) {
        remove();
        table.rewind(first);
        disconnect();
        open();
    }

    // ---- Consumers

    // Attaches a consumer, which gets the sequence of each message.
    void attach(std::size_t credit, std::function<void(std::uint64_t)> consumer) {
        credit_ = credit;
        consumer_ = std::move(consumer);
        dispatch();
    }

    // Attaches a consumer that works on one message at a time, and acknowledges each, apart from those that it rejects.
    void consume(std::size_t prefetch, Nanoseconds work, Count rejections_per_1000 = 0) {
        attach(prefetch, [this, work, rejections_per_1000](std::uint64_t sequence) {
            busy_until_ = std::max(busy_until_, world_.schedule.now() + network_delay) + work;
            const bool rejects = rejections_per_1000 > 0 && world_.dice.below(1'000) < rejections_per_1000;
            world_.schedule.at(busy_until_ + network_delay, [this, sequence, rejects, connection = connection_] {
                if (connection != connection_) return;
                if (rejects) reject(sequence);
                else acknowledge(sequence);
                grant(1);
            });
        });
    }

    // The consumer of `consume` starts on no further message for so long.
    void pause(Nanoseconds time) { busy_until_ = std::max(busy_until_, world_.schedule.now() + time); }

    // Attaches a consumer that waits for a whole batch, works on it for about `work`, and acknowledges it.
    void consume_batches(std::size_t prefetch, std::size_t batch, Nanoseconds work) {
        attach(prefetch - table.in_flight(), [this, batch, work](std::uint64_t sequence) {
            if ((table.index_of(sequence) + 1) % batch != 0) return;
            busy_until_ = std::max(busy_until_, world_.schedule.now()) + world_.about(work);
            world_.schedule.at(busy_until_, [this, batch] { acknowledge_oldest(batch); });
        });
    }

    // Attaches competing consumers. Some hang, and get the first `hung_credit` messages. The other answers each message after
    // `work`, and rejects a percentage of them.
    void compete(std::size_t hung_credit, std::size_t prefetch, Nanoseconds work, Count reject_percent = 0) {
        attach(hung_credit + prefetch, [this, hung_credit, work, reject_percent](std::uint64_t sequence) {
            if (table.index_of(sequence) < hung_credit) return;
            world_.schedule.after(work, [this, sequence, reject_percent] {
                if (world_.dice.chance(reject_percent)) reject(sequence);
                else acknowledge(sequence);
                grant(1);
            });
        });
    }

    // Acknowledges up to so many messages of a consumer that keeps their order, and lets it pull again.
    void acknowledge_oldest(std::size_t count) {
        for (; count > 0 && table.in_flight() > 0; --count) {
            acknowledge(table.rows()[table.passed() - table.in_flight()].sequence);
            credit_ += 1;
        }
        dispatch();
    }

    Bytes in_flight_bytes() const { return table.in_flight() * messages_.bytes; }

    // Attaches a consumer that never acknowledges.
    void stall(std::size_t credit) {
        attach(credit, [](std::uint64_t /*sequence*/) {});
    }

    // Takes all messages of a synchronous store at once, and acknowledges all but one in every `distance`.
    void leave_ack_holes(Count distance) {
        for (Count delivered = UINT64_MAX; std::exchange(delivered, counts.delivered) != counts.delivered;) {
            attach(100, [this, distance](Sequence sequence) {
                if (sequence % distance != 1) acknowledge(sequence);
            });
        }
    }

    void poll(std::size_t credit) {
        attach(credit, [this](std::uint64_t sequence) { acknowledge(sequence); });
        detach();
    }

    // Acts as a consumer with much credit and a full socket.
    void pull_all_and_put_back() {
        qc_message messages[max_credit];
        const std::size_t count = group_.pull(id_, messages, max_credit);
        for (std::size_t i = 0; i < count; ++i) CHECK(group_.put_back(id_, messages[i].sequence));
    }

    // The consumer disconnects, and its messages are requeued.
    void detach() {
        table.requeue_all();
        disconnect();
        group_.consumers_left(id_);
    }

    // A socket write has completed. The windows in sockets.hpp call this in place of the group's method.
    void sent(qc_queue_id id, std::uint64_t sequence) {
        if (world_.reports_sent) group_.sent(id, sequence);
        if constexpr (std::is_same_v<Group, queuecore::Group>) {
            if (world_.releases_manually && usage().is_under_pressure(50)) group_.release_body(id, sequence);
        }
    }

    void release_body(Sequence sequence) { group_.release_body(id_, sequence); }

    // The message may have expired in flight.
    void acknowledge(Sequence sequence) {
        const queuecore::Acknowledged body = group_.ack(id_, sequence);
        CHECK_EQUAL(body.has_value(), table.at(sequence).is_in_flight);
        free_body(*body);
        if (dispatcher) dispatcher->settle(sequence);
        table.erase(sequence);
        counts.acknowledged += 1;
    }

    void reject(Sequence sequence) {
        CHECK(group_.requeue(id_, sequence));
        if (dispatcher) dispatcher->settle(sequence);
        table.requeue(sequence);
    }

    void put_back(Sequence sequence) {
        CHECK(group_.put_back(id_, sequence));
        table.requeue(sequence);
    }

    // Gives the consumer more credit, and pulls.
    void grant(std::size_t credit) {
        credit_ += credit;
        dispatch();
    }

    // The number of further messages that the consumer's prefetch allows.
    std::size_t credit() const { return credit_; }

    void dispatch() {
        if (dispatcher) return dispatch_to_socket();
        qc_message messages[max_credit];
        const std::size_t count = pull(messages, credit_);
        note_deliveries(count);
        for (std::size_t i = 0; i < count; ++i) {
            table.deliver(messages[i].sequence, messages[i].redeliveries);
            if (world_.reports_sent || world_.releases_manually) send(messages[i].sequence);
            consumer_(messages[i].sequence);
        }
    }

    // The time for which the consumer has been waiting for a message that it could get.
    Nanoseconds current_wait() const { return waiting_since_ ? world_.schedule.now() - *waiting_since_ : 0; }

    std::size_t max_per_pull = SIZE_MAX;
    std::unique_ptr<Dispatcher> dispatcher;

  private:
    static constexpr std::size_t max_credit = 1000;

    void open() {
        id_ = group_.add_queue(*this, world_.queue_options);
        group_.open(id_, table.oldest(), table.depth() > 0 ? table.last() : 0);
        if (world_.reads_ahead) set_read_ahead(true);
    }

    void finish_read(const std::optional<std::vector<qc_message>>& page) override {
        if (page) group_.fetched(id_, page->data(), page->size());
        else group_.fetch_failed(id_);
    }

    void push(const Row& row) {
        create_body(row.bytes);
        if (!group_.push(id_, message_of(row), row.is_uncommitted)) free_body(row.bytes);
    }

    // Returns whether the group has taken the body and the reservation.
    bool push_reserved(const Row& row, queuecore::Reservation& bytes) {
        create_body(row.bytes);
        const bool is_kept = group_.push_reserved(id_, message_of(row), bytes, row.is_uncommitted);
        if (!is_kept) free_body(row.bytes);
        return is_kept;
    }

    std::size_t pull(qc_message* out, std::size_t credit) {
        std::size_t count = 0;
        try {
            count = group_.pull(id_, out, std::min({credit, max_per_pull, max_credit}));
        } catch (const StoreError& error) {
            if (error.corrupt != 0) remove_corrupt_(error.corrupt);
        } catch (const queuecore::Error& error) {
            if (error.status() != QC_ERR_STORE || !has_failed_read_) throw;
        }
        if (count > 0 || credit == 0 || !table.has_deliverable()) end_wait();
        else if (!waiting_since_) waiting_since_ = world_.schedule.now();
        return count;
    }

    void end_wait() {
        counts.longest_wait = std::max(counts.longest_wait, current_wait());
        waiting_since_.reset();
    }

    void disconnect() {
        end_wait();
        credit_ = 0;
        busy_until_ = 0;
        connection_ += 1;
    }

    void note_deliveries(std::size_t count) {
        credit_ -= count;
        counts.delivered += count;
        all_deliveries += count;
    }

    void dispatch_to_socket() {
        if (!dispatcher->may_start_pull(table.next())) return;
        qc_message messages[max_credit];
        const std::size_t count = pull(messages, std::min(credit_, dispatcher->credit(table.next())));
        std::size_t taken = 0;
        for (; taken < count && dispatcher->credit(messages[taken].sequence) > 0; ++taken) {
            table.deliver(messages[taken].sequence, messages[taken].redeliveries);
            dispatcher->send(messages[taken], [this, sequence = messages[taken].sequence] { consumer_(sequence); });
        }
        note_deliveries(taken);
        for (; taken < count; ++taken) CHECK(group_.put_back(id_, messages[taken].sequence));
    }

    void send(std::uint64_t sequence) {
        world_.schedule.after(world_.send_time, [this, sequence] { sent(id_, sequence); });
    }

    Nanoseconds time_until_commit() const {
        const Nanoseconds time = world_.disk.write_time;
        if (time == 0 || !world_.disk.commits_in_groups) return time;
        return 2 * time - world_.schedule.now() % time;
    }

    void when_admitted(const Schedule::Event& event) {
        usage().admit_async(messages_.bytes, [this, event](qc_status status) {
            if (status == QC_OK) world_.schedule.after(microsecond, event);
        });
    }

    Group& group_;
    std::function<void(Sequence)> remove_corrupt_;
    std::function<void(std::uint64_t)> consumer_;
    std::size_t credit_ = 0;
    Count connection_ = 0; // tells the answers of a consumer from those of earlier ones
    Nanoseconds busy_until_ = 0;
    std::optional<Nanoseconds> waiting_since_;
};

using Queue = BasicQueue<queuecore::Group>;

#endif
