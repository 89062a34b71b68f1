// One queue with its store, its producers and its consumer. It checks that no message is skipped, or read before its commit.
#ifndef QUEUECORE_TESTS_LOADS_QUEUE_HPP
#define QUEUECORE_TESTS_LOADS_QUEUE_HPP

#include "../harness/check.h"
#include "../harness/dice.hpp"
#include "../harness/page.hpp"
#include "schedule.hpp"
#include <queuecore.hpp>

#include <set>

constexpr Nanoseconds network_delay = millisecond / 2;

// The store that all queues of a broker share.
struct Disk {
    Nanoseconds read_time = 0;    // give or take a quarter; 0: it answers at once
    Nanoseconds time_per_row = 0; // a read takes this and `time_per_mib` in addition
    Nanoseconds time_per_mib = 0;
    Nanoseconds write_time = 0; // 0: a message is stored before its push
    bool commits_in_groups = false;
    bool returns_short_pages = false;
    bool hides_errors = false; // every read returns an empty page, which stops its queue
    Nanoseconds flooded_until = 0;
};

// The connections of a store, for which reads wait in FIFO order.
class Connections {
  public:
    explicit Connections(Count count) : busy_until_(count) {}

    // Returns the time from now until a new read of this duration has ended.
    Nanoseconds occupy(Nanoseconds now, Nanoseconds duration) {
        Nanoseconds& end = *std::min_element(busy_until_.begin(), busy_until_.end());
        end = std::max(end, now) + duration;
        return end - now;
    }

  private:
    std::vector<Nanoseconds> busy_until_;
};

// Why the store has ended a page.
enum class PageEnd { no_more_rows, no_room, stopped_early, failed };

struct World {
    Schedule schedule;
    Dice dice{7};
    Disk disk;
    qc_queue_options queue_options{};
    bool reports_sent = false;      // BasicBroker::set_reclaim_percent() sets it
    bool releases_manually = false; // instead: release_body() when a write completes, from 50 % usage
    Nanoseconds send_time = network_delay;
    bool reads_ahead = std::getenv("READ_AHEAD") != nullptr;
    // Runs inside each read. If that is asynchronous, the event that it returns runs once the group has its result.
    std::function<Schedule::Event(qc_queue_id, PageEnd)> on_read = [](qc_queue_id /*queue*/, PageEnd /*end*/) { return [] {}; };

    // Returns a time, give or take a quarter.
    Nanoseconds about(Nanoseconds time) { return time * (750 + dice.below(501)) / 1000; }
};

struct Messages {
    std::uint64_t bytes = KiB;
    std::uint64_t sequence_step = 1;
    bool has_mixed_sizes = false; // from 1/64 of `bytes` up to `bytes`
    Count large_one_in = 0;       // one message in so many has 256 KiB instead; 0: none
};

struct Counts {
    Counts& operator+=(const Counts& other) {
        reads += other.reads;
        loaded += other.loaded;
        delivered += other.delivered;
        acknowledged += other.acknowledged;
        discarded += other.discarded;
        return *this;
    }

    std::uint64_t reads = 0;
    std::uint64_t loaded = 0;
    std::uint64_t delivered = 0;
    std::uint64_t acknowledged = 0;
    std::uint64_t discarded = 0;
};

// Stands between a queue and its consumers, if a broker does more than pass each message on at once; see sockets.hpp.
class Dispatcher {
  public:
    virtual ~Dispatcher() = default;
    virtual bool may_start_pull(std::uint64_t next_sequence) = 0;
    virtual std::size_t credit(std::uint64_t next_sequence) = 0;
    virtual void send(const qc_message& message, const Schedule::Event& on_received) = 0;
    virtual void settle(std::uint64_t sequence) = 0;
};

// `Group` is queuecore::Group, or a competitor with the same calls.
template <typename Group>
class BasicQueue : public queuecore::Store {
  public:
    // The store has `stored` messages from before a restart.
    BasicQueue(World& world, Group& group, const Messages& messages, std::uint64_t stored)
        : world_(world), group_(group), messages_(messages), stored_(stored), id_(group.add_queue(*this, world.queue_options)) {
        for (std::uint64_t i = 0; i < stored; ++i) append(false);
        group_.open(id_, messages_.sequence_step, stored * messages_.sequence_step);
        if (world.reads_ahead) set_read_ahead(true);
    }

    qc_queue_id id() const { return id_; }

    queuecore::Usage& usage() const { return *group_.usage(id_); }

    void set_read_ahead(bool is_on) { group_.set_read_ahead(id_, is_on); }

    qc_cursor_stats stats() const { return group_.queue_stats(id_); }

    // Adds a message whose write takes some time.
    void write(Nanoseconds time) {
        const qc_message message = append(time > 0);
        group_.push(id_, message, time > 0);
        if (time > 0) world_.schedule.after(time, [this, message] { commit(message.sequence); });
    }

    void push_if_reserved() {
        if (usage().try_reserve(messages_.bytes)) write_reserved(0);
    }

    void push_committed(std::uint64_t count) {
        for (std::uint64_t i = 0; i < count; ++i) group_.push(id_, append(false));
    }

    void resize_stored(std::uint64_t sequence, std::uint32_t bytes) { rows_.at(row_from(sequence)).bytes = bytes; }

    void expire_oldest(std::uint64_t count) {
        for (std::uint64_t i = 0; i < count; ++i) {
            rows_[i].is_deleted = true;
            std::ignore = group_.remove_message(id_, rows_[i].sequence);
        }
    }

    // Keeps the rows of delivered messages. No write may be uncommitted.
    void purge() {
        for (std::size_t at = next_row_; at < rows_.size(); ++at) rows_[at].is_deleted = true;
        group_.clear(id_);
    }

    void remove() {
        is_removed_ = true;
        group_.remove_queue(id_);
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
        constexpr std::uint64_t disk_bytes_per_second = 100 * MiB;
        when_admitted([this] {
            const Nanoseconds now = world_.schedule.now();
            Nanoseconds& end = world_.disk.flooded_until;
            end = std::max(end, now) + messages_.bytes * second / disk_bytes_per_second;
            write_reserved(end - now);
            flood();
        });
    }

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
            world_.schedule.at(busy_until_ + network_delay, [this, sequence, rejects] {
                if (rejects) reject(sequence);
                else acknowledge(sequence);
                credit_ += 1;
                dispatch();
            });
        });
    }

    // The consumer of `consume` starts on no further message for so long.
    void pause(Nanoseconds time) { busy_until_ = std::max(busy_until_, world_.schedule.now() + time); }

    // Attaches a consumer that waits for a whole batch, works on it for about `work`, and acknowledges it.
    void consume_batches(std::size_t prefetch, std::size_t batch, Nanoseconds work) {
        attach(prefetch - in_flight_, [this, batch, work](std::uint64_t sequence) {
            if ((dispatcher ? row_from(sequence) + 1 : next_row_) % batch != 0) return;
            busy_until_ = std::max(busy_until_, world_.schedule.now()) + world_.about(work);
            world_.schedule.at(busy_until_, [this, batch] { acknowledge_oldest(batch); });
        });
    }

    // Attaches competing consumers. Some hang, and get the first `hung_credit` messages. The other answers each message after
    // `work`, and rejects a percentage of them.
    void compete(std::size_t hung_credit, std::size_t prefetch, Nanoseconds work, Count reject_percent = 0) {
        attach(hung_credit + prefetch, [this, hung_credit, work, reject_percent](std::uint64_t sequence) {
            if (row_from(sequence) < hung_credit) return;
            world_.schedule.after(work, [this, sequence, reject_percent] {
                if (world_.dice.chance(reject_percent)) reject(sequence);
                else acknowledge(sequence);
                credit_ += 1;
                dispatch();
            });
        });
    }

    // Acknowledges up to so many messages of a consumer that keeps their order, and lets it pull again.
    void acknowledge_oldest(std::size_t count) {
        for (; count > 0 && in_flight_ > 0; --count) {
            acknowledge(rows_[next_row_ - in_flight_].sequence);
            credit_ += 1;
        }
        dispatch();
    }

    // Returns the number of whole pages in the delivered messages from before the restart. No pager can do with fewer reads.
    Count least_reads(std::size_t page_messages, Bytes page_bytes) const {
        Count reads = 0;
        const std::size_t end = std::min<std::size_t>(next_row_, stored_);
        for (std::size_t at = 0; at < end; ++reads) {
            Page page(page_messages, page_bytes);
            while (at < end && page.add({rows_[at].sequence, 0, rows_[at].bytes, 0})) ++at;
        }
        return reads;
    }

    Bytes in_flight_bytes() const { return in_flight_ * messages_.bytes; }

    // Attaches a consumer that never acknowledges.
    void stall(std::size_t credit) {
        attach(credit, [](std::uint64_t /*sequence*/) {});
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

    void detach() {
        credit_ = 0;
        group_.consumers_left(id_);
    }

    // A socket write has completed. The windows in sockets.hpp call this in place of the group's method.
    void sent(qc_queue_id id, std::uint64_t sequence) {
        if (world_.reports_sent) group_.sent(id, sequence);
        if constexpr (std::is_same_v<Group, queuecore::Group>) {
            if (world_.releases_manually && usage().is_under_pressure(50)) group_.release_body(id, sequence);
        }
    }

    void acknowledge(std::uint64_t sequence) {
        CHECK(group_.ack(id_, sequence));
        if (dispatcher) dispatcher->settle(sequence);
        rows_[row_from(sequence)].is_deleted = true;
        in_flight_ -= 1;
        counts.acknowledged += 1;
    }

    void reject(std::uint64_t sequence) {
        CHECK(group_.requeue(id_, sequence));
        if (dispatcher) dispatcher->settle(sequence);
        rejected_.insert(sequence);
        in_flight_ -= 1;
    }

    // The number of further messages that the consumer's prefetch allows.
    std::size_t credit() const { return credit_; }

    void dispatch() {
        if (dispatcher) return dispatch_to_socket();
        qc_message messages[max_credit];
        const std::size_t count = pull(messages, credit_);
        note_deliveries(count);
        for (std::size_t i = 0; i < count; ++i) {
            CHECK_EQUAL(messages[i].sequence, take_next_sequence());
            if (world_.reports_sent || world_.releases_manually) send(messages[i].sequence);
            consumer_(messages[i].sequence);
        }
    }

    Counts counts;
    Nanoseconds reads_fail_after = 0; // 0: they succeed
    std::uint64_t first_unreadable = UINT64_MAX;
    Connections* connections = nullptr; // without them, any number of reads run at once
    std::size_t max_per_pull = SIZE_MAX;
    std::unique_ptr<Dispatcher> dispatcher;
    bool answers_at_once = false; // whatever the disk's read time

  private:
    static constexpr std::size_t max_credit = 1000;

    struct Row {
        std::uint64_t sequence;
        std::uint32_t bytes;
        bool is_uncommitted;
        bool is_deleted;
    };

    // Returns the message that has to be delivered next.
    std::uint64_t take_next_sequence() {
        if (!rejected_.empty()) return rejected_.extract(rejected_.begin()).value();
        while (rows_.at(next_row_).is_deleted) ++next_row_;
        CHECK(!rows_[next_row_].is_uncommitted);
        return rows_[next_row_++].sequence;
    }

    // It may have been deleted.
    std::uint64_t next_sequence() const { return rejected_.empty() ? (next_row_ + 1) * messages_.sequence_step : *rejected_.begin(); }

    std::size_t pull(qc_message* out, std::size_t credit) {
        try {
            return group_.pull(id_, out, std::min({credit, max_per_pull, max_credit}));
        } catch (const queuecore::Error& error) {
            if (error.status() != QC_ERR_STORE || !has_failed_read_) throw;
            return 0;
        }
    }

    void note_deliveries(std::size_t count) {
        credit_ -= count;
        in_flight_ += count;
        counts.delivered += count;
    }

    void dispatch_to_socket() {
        if (!dispatcher->may_start_pull(next_sequence())) return;
        qc_message messages[max_credit];
        const std::size_t count = pull(messages, std::min(credit_, dispatcher->credit(next_sequence())));
        std::size_t taken = 0;
        for (; taken < count && dispatcher->credit(messages[taken].sequence) > 0; ++taken) {
            CHECK_EQUAL(messages[taken].sequence, take_next_sequence());
            dispatcher->send(messages[taken], [this, sequence = messages[taken].sequence] { consumer_(sequence); });
        }
        note_deliveries(taken);
        for (; taken < count; ++taken) CHECK(group_.put_back(id_, messages[taken].sequence));
    }

    void send(std::uint64_t sequence) {
        world_.schedule.after(world_.send_time, [this, sequence] { sent(id_, sequence); });
    }

    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                      qc_message* out) override {
        if (world_.disk.hides_errors) return 0;
        if (reads_fail_after > 0) return fail_after(reads_fail_after);
        if (first + max_messages > first_unreadable) return fail_after(world_.disk.read_time);
        // Such a store stops at the end of each block of 32 messages.
        const std::size_t rest_of_block = world_.disk.returns_short_pages ? 32 - row_from(first) % 32 : SIZE_MAX;
        Page page(max_messages, max_bytes);
        PageEnd end = PageEnd::no_more_rows;
        for (std::size_t at = row_from(first); end == PageEnd::no_more_rows && at < rows_.size() && rows_[at].sequence <= last; ++at) {
            const Row& row = rows_[at];
            CHECK(!row.is_uncommitted);
            if (!row.is_deleted && !page.add({row.sequence, 0, row.bytes, 0})) end = PageEnd::no_room;
            if (page.messages.size() > rest_of_block) {
                page.messages.pop_back();
                end = PageEnd::stopped_early;
            }
        }
        const Schedule::Event on_end = world_.on_read(id_, end);
        counts.reads += 1;
        counts.loaded += page.messages.size();
        if (world_.disk.read_time == 0 || answers_at_once) return page.copy_to(out);
        Nanoseconds time = world_.about(world_.disk.read_time);
        for (const qc_message& row : page.messages) time += world_.disk.time_per_row + world_.disk.time_per_mib * row.size_bytes / MiB;
        return start_read(time, [this, page] { group_.fetched(id_, page.messages.data(), page.messages.size()); }, on_end);
    }

    std::size_t start_read(Nanoseconds time, const Schedule::Event& finish, const Schedule::Event& on_end) {
        if (connections != nullptr) time = connections->occupy(world_.schedule.now(), time);
        world_.schedule.after(time, [this, finish, on_end] {
            if (is_removed_) return;
            finish();
            on_end();
        });
        return QC_FETCH_STARTED;
    }

    void discard(const qc_message& /*message*/) noexcept override { counts.discarded += 1; }

    std::size_t fail_after(Nanoseconds time) {
        has_failed_read_ = true;
        return start_read(time, [this] { group_.fetch_failed(id_); }, world_.on_read(id_, PageEnd::failed));
    }

    // The index of the first row from a sequence on.
    std::size_t row_from(std::uint64_t sequence) const { return (sequence - 1) / messages_.sequence_step; }

    qc_message append(bool is_uncommitted) {
        const std::uint64_t halvings = messages_.has_mixed_sizes ? world_.dice.below(7) : 0;
        const bool is_large = messages_.large_one_in > 0 && world_.dice.one_in(messages_.large_one_in);
        const auto bytes = static_cast<std::uint32_t>(is_large ? 256 * KiB : messages_.bytes >> halvings);
        rows_.push_back({(rows_.size() + 1) * messages_.sequence_step, bytes, is_uncommitted, false});
        return {rows_.back().sequence, 0, bytes, 0};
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

    void write_reserved(Nanoseconds time) {
        queuecore::Reservation bytes = usage().adopt(messages_.bytes);
        const qc_message message = append(time > 0);
        const bool is_kept = group_.push_reserved(id_, message, bytes, time > 0);
        if (time == 0) return;
        bytes.detach();
        world_.schedule.after(time, [this, message, is_kept] {
            commit(message.sequence);
            if (!is_kept) usage().decrease(message.size_bytes);
        });
    }

    void commit(std::uint64_t sequence) {
        rows_[row_from(sequence)].is_uncommitted = false;
        group_.committed(id_, sequence);
    }

    World& world_;
    Group& group_;
    const Messages messages_;
    const std::uint64_t stored_;
    const qc_queue_id id_;
    std::vector<Row> rows_;
    std::size_t next_row_ = 0; // the first that was never delivered
    std::set<std::uint64_t> rejected_;
    std::function<void(std::uint64_t)> consumer_;
    std::size_t credit_ = 0;
    std::size_t in_flight_ = 0;
    Nanoseconds busy_until_ = 0;
    bool has_failed_read_ = false;
    bool is_removed_ = false;
};

using Queue = BasicQueue<queuecore::Group>;

#endif
