// One queue with its store, its producers and its consumers, which act on their habits.
#pragma once

#include "oracle.hpp"
#include "requester.hpp"

#include <deque>
#include <list>

// What the broker does with a body when its socket write completes.
enum class Bodies { kept, sent, released_under_pressure };

class Queue {
  public:
    Queue(World& world, LoopState& loop, Bodies bodies, const QueueHabits& habits)
        : world_(world), bodies_(bodies), habits_(habits), oracle_(world, loop, store_, habits.options, habits.store.fault != Fault::none) {
        for (const ConsumerHabits& consumer : habits.consumers) consumers_.emplace_back(consumer);
        for (const RequestHabits& requests : habits.requests) requesters_.emplace_back(world, oracle_.tracker(), usual_limit(), requests);
        if (habits.reads_ahead) set_read_ahead(true);
        if (habits.is_restart) recover();
        else produce(habits.first_messages);
    }

    Oracle& oracle() { return oracle_; }

    // Does what the habits say for this step. Returns whether the store or a client has acted.
    bool step() {
        for (Requester& requester : requesters_) requester.step();
        store_.run_deletes();
        const WriterHabits& writer = habits_.writer;
        const bool ends_read = store_.has_finished_read();
        const bool commits = !uncommitted_.empty() && dice_.one_in(writer.commit_steps);
        const bool writes = writer.burst > 0 && is_due(writer.period) && dice_.chance(writer.active_percent);
        const bool reports = !unreported_.empty() && dice_.chance(15);
        if (ends_read) oracle_.finish_read();
        if (commits) finish_writes();
        if (writes) produce(1 + dice_.below(writer.burst));
        if (reports) remove(take_one(unreported_, 100));
        bool has_acted = ends_read || commits || writes || reports;
        for (Consumer& consumer : consumers_) has_acted |= step(consumer);
        const bool must_pull = must_retry_ || std::ranges::any_of(consumers_, [&](const Consumer& one) { return has_gained_credit(one); });
        if (must_pull) pull();
        if (has_acted || must_pull) oracle_.check_stats();
        return has_acted || must_pull;
    }

    void on_ready() {
        if (consumers_.empty() || consumers_.front().habits.pulls != Pulls::only_at_visits) pull();
    }

    // From here on, nothing is published, and the broker pulls only when it is due, so a lost wake-up is a hang.
    // Consumers stay hung, or keep their batches, only where the manual promises progress nevertheless.
    void start_drain(bool keeps_hung, bool keeps_batches) {
        habits_.writer.burst = 0;
        habits_.writer.commit_steps = 1;
        if (!keeps_hung) requesters_.clear();
        for (Consumer& consumer : consumers_) {
            ConsumerHabits& habits = consumer.habits;
            if (!(habits.kind == Kind::hung && keeps_hung) && !(habits.kind == Kind::batch && keeps_batches)) habits.kind = Kind::steady;
            if (habits.pulls != Pulls::when_due && habits.kind == Kind::steady) habits.prefetch = std::max<Count>(habits.prefetch, 20);
            habits.pulls = Pulls::when_due;
            habits.period = 1;
            habits.max_acks = unlimited;
        }
        if (oracle_.front().is_bare()) oracle_.set_on_ready(true);
        if (!oracle_.expects_wake_up()) pull();
    }

    // Where rows may be missing, only the library knows whether it will deliver any more.
    bool is_drained(bool may_lose_messages) const {
        const auto acknowledges = [](const Consumer& consumer) { return consumer.habits.kind != Kind::hung; };
        if (std::ranges::none_of(consumers_, acknowledges)) return true;
        if (std::ranges::any_of(consumers_, [&](const Consumer& one) { return acknowledges(one) && !one.held.empty(); })) return false;
        if (!may_lose_messages) return oracle_.waiting().empty();
        const qc_cursor_stats stats = oracle_.front().stats();
        return stats.first_stored + stats.in_memory + stats.pending_read == 0 && uncommitted_.empty() && unreported_.empty();
    }

    // The manual allows several orders of shutting down.
    void prepare_to_close() {
        oracle_.check_stats();
        if (dice_.one_in(2)) requeue_all();
        if (dice_.one_in(2)) return;
        requesters_.clear();
        oracle_.tracker().destroy();
    }

    // ---- What a plan can make happen outside the habits

    void pull() {
        const bool is_bare = oracle_.front().is_bare();
        while (pull_once() > 0 && is_bare && total_credit() > 0) {}
        for (Consumer& consumer : consumers_) consumer.had_credit = credit(consumer) > 0;
    }
    void flood() { produce(100); }
    void acknowledge_all() { answer(any_consumer(), unlimited); }
    void leave() { leave(any_consumer()); }

    void requeue_all() {
        for (Consumer& consumer : consumers_) consumer.forget_all();
        oracle_.requeue_all();
    }
    void time_out() {
        if (const auto sequence = any_in_flight()) oracle_.requeue(end_delivery(*sequence));
    }
    void put_back() {
        if (const auto sequence = any_in_flight()) oracle_.put_back(end_delivery(*sequence));
    }

    void expire_in_flight() { expire(any_in_flight()); }
    void expire_next() { expire(first_key(oracle_.waiting(), 0)); }
    void expire_oldest_row() { expire(first_key(store_.rows, 0)); }
    void expire_any_row() { expire(any_row()); }
    // Mostly a few of the oldest rows, but sometimes any range, or more than there is.
    void expire_through() {
        const auto row = dice_.one_in(10) ? any_row() : first_key(store_.rows, 0);
        const Sequence last = dice_.one_in(50) ? ~Sequence{0} : row.value_or(0) + dice_.below(4);
        oracle_.remove_through(last);
        std::vector<Sequence> covered;
        for (auto each = store_.rows.begin(); each != store_.rows.upper_bound(last); ++each) covered.push_back(each->first);
        for (const Sequence sequence : covered) store_.delete_soon(sequence);
        world_.totals.expired += covered.size();
    }
    void lose_any_row() {
        if (const auto sequence = any_row()) lose_row(*sequence);
    }
    void purge() {
        for (const Sequence sequence : oracle_.clear()) {
            store_.delete_soon(sequence);
            ++world_.totals.purged;
        }
    }

    void change_consumer() {
        Consumer& consumer = any_consumer();
        consumer.habits = random_consumer(dice_);
        if (consumer.habits.kind == Kind::absent) leave(consumer);
    }
    void change_writer() { habits_.writer = random_writer(dice_); }
    void change_limit() { oracle_.tracker().set_limit(usual_limit() * dice_.one_of({0, 1, 2}) / 2); }
    void change_read_ahead() { set_read_ahead(dice_.one_in(2)); }
    void add_requester() {
        if (requesters_.size() == 2) requesters_.pop_front();
        requesters_.emplace_back(world_, oracle_.tracker(), usual_limit(), random_requests(dice_));
    }

    // These are for bare cursors only.
    void evict() { oracle_.evict(habits_.usual_size * dice_.one_of({0, 3, 1'000})); }
    void replace_on_ready() { oracle_.set_on_ready(!dice_.one_in(3)); }
    void pull_without_credit() {
        std::vector<qc_message> none;
        oracle_.pull(none);
    }
    void requeue_while_deferring() {
        const Count wake_ups = world_.totals.wake_ups;
        qc_cursor_defer_ready();
        requeue_all();
        require(world_.totals.wake_ups == wake_ups, "on_ready runs while it is deferred.");
        require_ok(qc_cursor_resume_ready());
    }
    void configure() {
        qc_queue_options options = random_options(dice_, usual_limit());
        options.hard_limit = habits_.options.hard_limit;
        oracle_.configure(options);
    }

  private:
    struct Write {
        Sequence sequence;
        Count delivery; // tells it from a redelivery of the same message
        Bytes size;
        Steps completes_at;
        std::shared_ptr<Socket> socket;
    };

    struct Consumer {
        bool holds(const Write& write) const {
            const auto found = held.find(write.sequence);
            return found != held.end() && found->second == write.delivery;
        }
        void forget_all() {
            held.clear();
            received.clear();
        }

        ConsumerHabits habits;
        std::map<Sequence, Count> held{}; // the delivery of each message in flight
        std::deque<Write> unsent{}, received{};
        bool had_credit = false; // after the latest pull
        bool is_connected = false;
    };

    bool is_due(Steps period) const { return (world_.now - added_at_) % period == 0; }
    Bytes usual_limit() const { return habits_.options.limit_bytes > 0 ? habits_.options.limit_bytes : 30 * habits_.usual_size; }
    Consumer& any_consumer() { return consumers_[dice_.below(consumers_.size())]; }

    static std::optional<Sequence> first_key(const auto& map, Sequence from) {
        const auto found = map.lower_bound(from);
        return found == map.end() ? std::nullopt : std::optional(found->first);
    }
    std::optional<Sequence> any_key(const auto& map) {
        if (map.empty()) return std::nullopt;
        return first_key(map, map.begin()->first + dice_.below(map.rbegin()->first - map.begin()->first + 1));
    }
    std::optional<Sequence> any_row() { return any_key(store_.rows); }
    std::optional<Sequence> any_in_flight() {
        const Oracle::Messages& in_flight = oracle_.in_flight();
        return !in_flight.empty() && dice_.one_in(2) ? in_flight.rbegin()->first : any_key(in_flight);
    }

    // Takes out the oldest item, or a random one.
    template <typename Item>
    Item take_one(std::deque<Item>& items, Count random_percent) {
        const auto chosen = items.begin() + (dice_.chance(random_percent) ? dice_.below(items.size()) : 0);
        Item item = std::move(*chosen);
        items.erase(chosen);
        return item;
    }

    void set_read_ahead(bool is_on) {
        const qc_status status = qc_group_set_read_ahead(oracle_.front().group, oracle_.front().id, is_on);
        CHECK_EQUAL(status, is_on && habits_.options.lazy_dispatch != 0 ? QC_ERR_INVALID : QC_OK);
    }

    // ---- Producers and the store

    qc_message next_message() {
        last_ += dice_.chance(habits_.gap_percent) ? 2 + dice_.below(habits_.max_gap) : 1;
        return {last_, 0, static_cast<std::uint32_t>(habits_.size(dice_, habits_.usual_size)), 0};
    }

    void recover() {
        for (Count left = habits_.first_messages; left > 0; --left) {
            qc_message row = next_message();
            row.redeliveries = habits_.keeps_redeliveries && row.sequence % 7 == 0;
            store_.rows.emplace_hint(store_.rows.end(), row.sequence, row);
        }
        oracle_.recover(habits_.is_counted);
    }

    void produce(Count count) {
        for (; count > 0; --count) {
            const qc_message message = next_message();
            const bool is_open = dice_.chance(habits_.writer.uncommitted_percent);
            if (is_open) uncommitted_.push_back(message);
            if (!is_open || habits_.store.shows_uncommitted) store_.rows.emplace_hint(store_.rows.end(), message.sequence, message);
            oracle_.push(message, is_open, dice_.chance(habits_.writer.reserved_percent));
        }
    }

    void finish_writes() {
        for (Count left = 1 + dice_.below(2 * uncommitted_.size()); left > 0 && !uncommitted_.empty(); --left) {
            const qc_message message = take_one(uncommitted_, 33);
            if (dice_.chance(habits_.writer.aborted_percent)) {
                store_.delete_soon(message.sequence);
                oracle_.abort(message.sequence);
            } else {
                if (oracle_.waiting().contains(message.sequence)) store_.rows.emplace(message.sequence, message);
                oracle_.commit(message.sequence);
            }
        }
    }

    void lose_row(Sequence sequence) {
        store_.rows.erase(sequence);
        oracle_.note_lost_row(sequence);
    }

    void remove(Sequence sequence) {
        store_.rows.erase(sequence);
        oracle_.remove(end_delivery(sequence));
        ++world_.totals.expired;
    }

    void expire(std::optional<Sequence> sequence) {
        if (!sequence) return;
        if (!habits_.reports_expiry_late) return remove(*sequence);
        lose_row(*sequence);
        unreported_.push_back(*sequence);
    }

    // The operator repairs the store after two errors, and gives up the rows after two more, or at once if it has no bug.
    void handle_missing_rows() {
        ++world_.totals.missing_errors;
        world_.last_progress = world_.now;
        if (++missing_errors_ >= 2) store_.repair();
        if (missing_errors_ < 4 && habits_.store.fault != Fault::none) return;
        ++world_.totals.skips;
        oracle_.skip_missing();
    }

    // ---- Consumers

    bool is_on_break(const ConsumerHabits& habits) const {
        return (world_.now - habits.arrives_at) % (habits.work_steps + habits.break_steps) >= habits.work_steps;
    }
    bool is_away(const Consumer& consumer) const {
        return world_.now < consumer.habits.arrives_at || (consumer.habits.kind == Kind::leaving && is_on_break(consumer.habits));
    }

    Count credit(const Consumer& consumer) const {
        const Socket& socket = *consumer.habits.socket;
        if (consumer.held.size() >= consumer.habits.prefetch || socket.unsent >= socket.max_unsent || is_away(consumer)) return 0;
        return std::min(consumer.habits.prefetch - consumer.held.size(), 1 + (socket.max_unsent - socket.unsent - 1) / habits_.usual_size);
    }
    Count total_credit() const {
        Count total = 0;
        for (const Consumer& consumer : consumers_) total += credit(consumer);
        return total;
    }
    bool has_gained_credit(const Consumer& consumer) const {
        return consumer.habits.pulls == Pulls::when_due && !consumer.had_credit && credit(consumer) > 0;
    }

    // Returns the number of messages.
    Count pull_once() {
        std::vector<qc_message> messages(total_credit());
        const Oracle::Failure failure = oracle_.pull(messages);
        must_retry_ = failure != Oracle::Failure::none && oracle_.front().is_bare(); // a group makes the queue ready again
        if (failure == Oracle::Failure::missing_rows) handle_missing_rows();
        if (failure == Oracle::Failure::too_large && world_.is_draining && !oracle_.waiting().empty()) {
            const auto [sequence, next] = *oracle_.waiting().begin();
            if (oracle_.tracker().parent()->is_exceeded_by(next.size)) remove(sequence);
        }
        for (const qc_message& message : messages) deliver(message);
        for (Consumer& consumer : consumers_) {
            if (consumer.habits.socket->latency == 0 && consumer.habits.socket->reports_late) finish_sends(consumer);
        }
        return messages.size();
    }

    // The consumers take turns. Large messages can use up the credit of their sockets early.
    void deliver(const qc_message& message) {
        for (std::size_t left = consumers_.size(); left > 0; --left) {
            Consumer& consumer = consumers_[turn_++ % consumers_.size()];
            if (credit(consumer) == 0) continue;
            const std::shared_ptr<Socket>& socket = consumer.habits.socket;
            consumer.held[message.sequence] = turn_;
            consumer.unsent.emplace_back(message.sequence, turn_, message.size_bytes, world_.now + socket->latency, socket);
            if (socket->reports_late) consumer.received.push_back(consumer.unsent.back());
            socket->unsent += message.size_bytes;
            return;
        }
        oracle_.put_back(message.sequence);
    }

    Sequence end_delivery(Sequence sequence) {
        for (Consumer& consumer : consumers_) consumer.held.erase(sequence);
        return sequence;
    }

    // A message may have been acknowledged, requeued or redelivered by the time that its write completes.
    bool finish_sends(Consumer& consumer) {
        const std::size_t unsent_before = consumer.unsent.size();
        while (!consumer.unsent.empty()) {
            const Write write = consumer.unsent.front();
            if (write.completes_at > world_.now || write.socket->writes_left == 0) break;
            consumer.unsent.pop_front();
            --write.socket->writes_left;
            write.socket->unsent -= write.size;
            if (!write.socket->reports_late) consumer.received.push_back(write);
            const bool releases =
                bodies_ == Bodies::released_under_pressure && qc_usage_is_under_pressure(oracle_.tracker().usage(), release_percent_) != 0;
            if (releases || bodies_ == Bodies::sent) oracle_.give_up_body(write.sequence, releases);
        }
        return consumer.unsent.size() < unsent_before;
    }

    void answer(Consumer& consumer, Count count) {
        for (; count > 0 && !consumer.received.empty(); --count) {
            const Write write = take_one(consumer.received, consumer.habits.shuffled_percent);
            const Sequence sequence = write.sequence;
            if (!consumer.holds(write)) {
                if (!oracle_.waiting().contains(sequence) && !oracle_.in_flight().contains(sequence)) oracle_.ack(sequence);
            } else if (dice_.chance(consumer.habits.rejected_percent)) {
                oracle_.requeue(end_delivery(sequence));
            } else if (dice_.chance(consumer.habits.removed_percent)) {
                remove(sequence);
            } else {
                oracle_.ack(end_delivery(sequence));
                store_.delete_soon(sequence);
            }
        }
    }

    void leave(Consumer& consumer) {
        if (std::ranges::all_of(consumers_, [&](const Consumer& other) { return &other == &consumer || is_away(other); })) {
            for (Consumer& each : consumers_) each.forget_all();
            oracle_.consumers_left();
        }
        for (const Sequence sequence : consumer.held | std::views::keys) oracle_.requeue(sequence);
        consumer.forget_all();
        consumer.had_credit = false;
    }

    bool step(Consumer& consumer) {
        const ConsumerHabits& habits = consumer.habits;
        const bool has_sent = finish_sends(consumer);
        const bool leaves = is_away(consumer) && consumer.is_connected;
        consumer.is_connected = !is_away(consumer);
        if (leaves) leave(consumer);
        if (habits.kind == Kind::absent || !consumer.is_connected || !is_due(habits.period)) return has_sent || leaves;

        const std::size_t received_before = consumer.received.size();
        if (habits.kind == Kind::steady || habits.kind == Kind::leaving || habits.kind == Kind::fitful) {
            answer(consumer, habits.max_acks == unlimited ? unlimited : 1 + dice_.below(habits.max_acks));
        } else if (habits.kind == Kind::batch) {
            const bool is_last_batch = world_.is_draining && oracle_.waiting().empty();
            if (consumer.held.size() >= habits.prefetch || is_last_batch) answer(consumer, unlimited);
        }
        if (habits.pulls == Pulls::when_due) return has_sent || consumer.received.size() < received_before;

        if (habits.kind != Kind::fitful || dice_.chance(is_on_break(habits) ? 3 : 70)) pull();
        if (habits.kind == Kind::polling) answer(consumer, unlimited);
        if (habits.kind == Kind::polling || habits.kind == Kind::crashing) leave(consumer);
        return true;
    }

    World& world_;
    Dice& dice_ = world_.dice;
    const Bodies bodies_;
    const std::int32_t release_percent_ = dice_.pick({0, 20, 50, 50, 50, 90});
    const Steps added_at_ = world_.now;
    QueueHabits habits_;
    Store store_{world_, habits_.store};
    Oracle oracle_;
    std::list<Requester> requesters_;
    std::vector<Consumer> consumers_;
    Count turn_ = 0;
    Sequence last_ = habits_.first_sequence - 1;
    std::deque<qc_message> uncommitted_;
    std::deque<Sequence> unreported_; // expired rows
    Count missing_errors_ = 0;
    bool must_retry_ = false;
};
