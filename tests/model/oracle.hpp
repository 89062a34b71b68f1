// Makes the calls of one queue, and checks each against a model of what the manual promises: which message comes next,
// who owns each body, which status a call returns, and when the queue must be ready. It knows nothing of the policy.
#pragma once

#include "front.hpp"
#include "store.hpp"
#include "tracker.hpp"

#include <ranges>
#include <set>
#include <unordered_map>

// What the queues of one event loop share.
struct LoopState {
    qc_group* group = nullptr; // or none, if they are bare cursors
    Tracker* parent = nullptr;
    bool all_have_hard_limit = false; // in the whole broker
    bool is_asleep = false;           // next_ready has found nothing, and neither a call nor the wake-up callback has followed
};

class Oracle {
  public:
    struct Message {
        std::uint32_t size;
        std::uint32_t stored_redeliveries; // which the queue may add to its own count
        std::uint32_t redeliveries = 0;
        bool has_lost_row = false; // and the queue has not been told, so it may deliver the message or pass it
        bool was_delivered = false;
        std::uint64_t body = 0; // the latest one, which may have been freed
    };
    using Messages = std::map<Sequence, Message>;

    Oracle(World& world, LoopState& loop, Store& store, const qc_queue_options& options, bool has_faulty_store)
        : world_(world), loop_(loop), store_(store), has_faulty_store_(has_faulty_store), has_hard_limit_(options.hard_limit != 0) {
        const qc_store functions{sizeof(qc_store), this, on_fetch, on_discard};
        qc_usage* usage = nullptr;
        if (!front_.is_bare()) require_ok(qc_group_add_queue(front_.group, &functions, &options, &front_.id, &usage));
        tracker_.emplace(world, loop.parent, options.limit_bytes, /*is_of_queue=*/true, usage);
        const qc_cursor_options bare_options = cursor_options(options);
        if (front_.is_bare()) require_ok(qc_cursor_create(tracker_->usage(), &functions, &bare_options, &front_.cursor));
        if (front_.is_bare()) set_on_ready(true);
        after("add_queue", 0, QC_OK);
    }
    Oracle(const Oracle&) = delete;

    // Call `close`, or destroy the group, first.
    ~Oracle() {
        while (!in_flight_.empty()) free_if_ours(end_delivery(in_flight_.begin()->first).body);
        require(bodies_.empty(), "A body has leaked.");
        allow_one_message(-static_cast<std::int64_t>(largest_));
    }

    const Front& front() const { return front_; }
    Tracker& tracker() { return *tracker_; }
    const Messages& waiting() const { return waiting_; }
    const Messages& in_flight() const { return in_flight_; }
    bool expects_wake_up() const { return expects_wake_up_; }
    bool take_on_ready() { return std::exchange(has_on_ready_run_, false); }

    // ---- Producers and the store

    void recover(bool is_counted) {
        for (const qc_message& row : store_.rows | std::views::values) add_message(row);
        const Sequence first = store_.rows.empty() ? 1 : store_.rows.begin()->first;
        const Sequence last = store_.rows.empty() ? 0 : store_.rows.rbegin()->first;
        after("open", last, front_.open(first, last, is_counted ? store_.rows.size() : 0));
    }

    void push(qc_message message, bool is_open, bool reserves) {
        add_message(message);
        if (is_open) uncommitted_.insert(message.sequence);
        message.user = world_.next_body++;
        qc_usage* usage = tracker_->usage();
        const bool is_reserved = reserves && qc_usage_try_reserve(usage, message.size_bytes) == QC_OK;
        int kept = 0;
        const qc_status status = is_reserved ? front_.push_reserved(message, usage, is_open, kept) : front_.push(message, is_open, kept);
        world_.note("pushed", {{"size", message.size_bytes}, {"open", is_open}, {"reserved", is_reserved}, {"kept", kept}});
        if (kept != 0) hand_over(message);
        else if (is_reserved) require_ok(qc_usage_decrease(usage, message.size_bytes));
        after("push", message.sequence, status);
    }

    void commit(Sequence sequence) {
        uncommitted_.erase(sequence);
        after("committed", sequence, front_.committed(sequence));
    }

    void abort(Sequence sequence) {
        uncommitted_.erase(sequence);
        waiting_.erase(sequence);
        after("aborted", sequence, front_.aborted(sequence));
    }

    void finish_read() {
        Store::Rows page = store_.finish_read();
        const bool fails = store_.fails_in_background();
        if (fails) note_failed_read();
        else load(page);
        after("fetched", page.size(), front_.fetched(fails ? disk_error : 0, page));
    }

    // For a row that is deleted now, and reported later or never.
    void note_lost_row(Sequence sequence) {
        const bool was_counted = !may_hold_page();
        has_lost_rows_ = true;
        if (was_counted && may_hold_page()) tracker_->count_bodies(-static_cast<std::int64_t>(bytes_));
        for (Messages* messages : {&waiting_, &in_flight_}) {
            if (const auto found = messages->find(sequence); found != messages->end()) found->second.has_lost_row = true;
        }
    }

    void remove(Sequence sequence) {
        const std::uint64_t body = body_in_flight(sequence);
        const bool is_sent = body != 0 && bodies_.at(body).owner == Owner::sent;
        world_.totals.removed_sent += is_sent;
        std::uint64_t returned = front_.is_bare() ? body : 0;
        const qc_status status = front_.remove(sequence, returned);
        require(returned == (is_sent ? 0 : body), "A removal returns the wrong body.");
        require(!is_sent || !bodies_.contains(body), "A removal does not discard a sent body.");
        if (in_flight_.contains(sequence)) free_if_ours(end_delivery(sequence).body);
        waiting_.erase(sequence);
        after("remove", sequence, status);
    }

    // `sequence` may be above the newest message.
    void remove_through(Sequence sequence) {
        removed_through_ = std::max(removed_through_, std::min(sequence, newest_));
        waiting_.erase(waiting_.begin(), waiting_.upper_bound(sequence));
        after("remove_through", sequence, qc_group_remove_through(front_.group, front_.id, sequence));
    }

    // Returns the purged messages.
    std::vector<Sequence> clear() {
        std::vector<Sequence> purged;
        std::ranges::set_difference(waiting_ | std::views::keys, uncommitted_, std::back_inserter(purged));
        for (const Sequence sequence : purged) waiting_.erase(sequence);
        after("clear", purged.size(), front_.clear());
        return purged;
    }

    // ---- Consumers

    enum class Failure { none, temporary, too_large, missing_rows, late_rows };

    // Shortens `messages` to those that the queue has delivered.
    Failure pull(std::vector<qc_message>& messages) {
        const std::size_t max = messages.size();
        std::size_t count = 0;
        qc_wait wait = QC_WAIT_NONE;
        if (max > 0 || front_.is_bare()) expects_wake_up_ = max > 0; // on_ready may run before the pull returns
        const qc_status status = front_.pull(messages, count, wait);
        world_.note("pulled", {{"count", count}, {"status", status}, {"wait", wait}});
        const Failure failure = explain(status);
        if (status != QC_OK || (front_.is_bare() && count > 0)) expects_wake_up_ = false;
        CHECK_AT_MOST(count, max);
        messages.resize(count);
        for (const qc_message& message : messages) deliver(message);
        after("pull", max, QC_OK, /*wakes_loop=*/max > 0);
        return failure;
    }

    // The message need not be in flight.
    void ack(Sequence sequence) {
        const bool is_in_flight = in_flight_.contains(sequence);
        std::uint64_t returned = front_.is_bare() ? body_in_flight(sequence) : 0;
        CHECK_EQUAL(front_.ack(sequence, returned), is_in_flight ? QC_OK : QC_ERR_NOT_FOUND);
        require(returned == body_in_flight(sequence), "An acknowledgement returns the wrong body.");
        if (is_in_flight) end_delivery(sequence);
        if (returned != 0) free(returned);
        after("ack", sequence, QC_OK);
    }

    void requeue(Sequence sequence) {
        note_return(sequence, 1);
        after("requeue", sequence, front_.requeue(sequence));
    }

    void put_back(Sequence sequence) {
        note_return(sequence, 0);
        after("put_back", sequence, qc_group_put_back(front_.group, front_.id, sequence));
    }

    void requeue_all() {
        while (!in_flight_.empty()) front_.is_bare() ? requeue(in_flight_.begin()->first) : note_return(in_flight_.begin()->first, 1);
        if (!front_.is_bare()) after("requeue_all", 0, qc_group_requeue_all(front_.group, front_.id));
    }

    // For a bare cursor, this follows examples/bare-cursors.md.
    void consumers_left() {
        if (front_.is_bare()) {
            requeue_all();
            std::vector<qc_message> none;
            pull(none);
            return evict(0);
        }
        while (!in_flight_.empty()) note_return(in_flight_.begin()->first, 1);
        expects_wake_up_ = false;
        after("consumers_left", 0, qc_group_consumers_left(front_.group, front_.id));
    }

    // Calls `release_body` or `sent`. The message need not be in flight.
    void give_up_body(Sequence sequence, bool at_once) {
        if (const std::uint64_t body = body_in_flight(sequence)) bodies_.at(body).owner = Owner::sent;
        const bool is_late = !in_flight_.contains(sequence);
        world_.totals.late_sent += is_late;
        const auto [group, id, cursor] = front_;
        CHECK_EQUAL(at_once ? qc_group_release_body(group, id, sequence) : qc_group_sent(group, id, sequence),
                    is_late ? QC_ERR_NOT_FOUND : QC_OK);
        require(!at_once || body_in_flight(sequence) == 0, "release_body does not discard the body.");
        after(at_once ? "release_body" : "sent", sequence, QC_OK);
    }

    // ---- The operator

    void evict(Bytes bytes) {
        Bytes freed = 0;
        const qc_status status = qc_cursor_evict(front_.cursor, bytes, &freed);
        after("evict", freed, status);
    }

    void configure(const qc_queue_options& options) {
        const qc_cursor_options bare_options = cursor_options(options);
        has_hard_limit_ |= options.hard_limit != 0;
        after("configure", 0, qc_cursor_configure(front_.cursor, &bare_options));
    }

    void set_on_ready(bool is_set) {
        if (!has_on_ready_) expects_wake_up_ = false;
        has_on_ready_ = is_set;
        after("set on_ready", is_set, qc_cursor_on_ready(front_.cursor, is_set ? on_ready : nullptr, this));
    }

    void skip_missing() { after("skip_missing", 0, qc_group_skip_missing(front_.group, front_.id)); }

    void close() {
        world_.note("close", {{"queue", number_}});
        loop_.is_asleep = false;
        if (front_.is_bare()) return qc_cursor_destroy(front_.cursor);
        require_ok(qc_group_remove_queue(front_.group, front_.id));
        CHECK_EQUAL(front_.clear(), QC_ERR_MISUSE);
        CHECK_EQUAL(qc_group_sent(front_.group, front_.id, in_flight_.empty() ? 1 : in_flight_.begin()->first), QC_ERR_NOT_FOUND);
    }

    // ---- Checks between calls

    void note_ready() {
        world_.note("ready", {{"queue", number_}});
        ++world_.totals.wake_ups;
        expects_wake_up_ = false;
    }

    // Call it when the loop has found no ready queue.
    void check_wake_up() const {
        if (!expects_wake_up_ || waiting_.empty() || may_miss_rows() || (front_.is_bare() && !has_on_ready_)) return;
        const auto& [sequence, next] = *waiting_.begin();
        if (!bodies_.contains(next.body) || (!uncommitted_.empty() && *uncommitted_.begin() <= sequence)) return;
        world_.note("not ready", {{"queue", number_}, {"with", sequence}});
        const Sequence first_stored = front_.stats().first_stored; // it may take a read to learn that earlier rows are gone
        require(first_stored != 0 && first_stored < sequence, "The next message is cached, but the queue is not ready.");
    }

    void check_stats() {
        const qc_cursor_stats stats = front_.stats();
        CHECK_EQUAL(stats.held, in_flight_.size());
        if (!may_hold_page()) CHECK_EQUAL(stats.bytes, bytes_);
        CHECK_EQUAL(stats.pending_read != 0, store_.is_reading());
        if (world_.trace == nullptr) return;
        world_.note("cache", {{"messages", stats.in_memory}, {"not_kept", stats.not_kept}, {"evicted", stats.evicted}});
        world_.note("reads",
                    {{"all", stats.fetches}, {"failed", stats.failed_fetches}, {"loaded", stats.loaded}, {"at", stats.pending_read}});
        world_.note("backlog", {{"first", stats.first_stored}, {"last", stats.last_stored}, {"open", stats.oldest_open_write}});
        world_.note("last", {{"wait", stats.last_wait}});
        tracker_->show("its tracker");
    }

  private:
    static constexpr int disk_error = 5;
    static constexpr Bytes overhead = QC_MESSAGE_OVERHEAD_BYTES;

    enum class Owner { library, consumer, sent };
    struct Body {
        Sequence sequence;
        std::uint32_t size;
        Owner owner;
        std::int64_t excused_bytes = 0; // see `excuse_reread`
    };

    bool may_miss_rows() const { return has_faulty_store_ || has_lost_rows_; }

    // The group of 0.3.0 holds a page with an unexplained gap outside its trackers, which breaks the guarantee of bounded
    // memory. Such a queue's bodies are left out of the accounts.
    bool may_hold_page() const { return may_miss_rows() && is_new_engine() == 0; }

    void after(std::string_view call, std::uint64_t argument, qc_status status, bool wakes_loop = true) {
        world_.note(call, {{"queue", number_}, {"with", argument}});
        require_ok(status);
        if (wakes_loop) loop_.is_asleep = false;
        tracker_->check();
    }

    Failure explain(qc_status status) {
        if (status == QC_OK) return Failure::none;
        if (status == QC_ERR_FULL && has_hard_limit_) return Failure::too_large;
        if (status == QC_ERR_STOPPED && world_.has_stopped_tracker) return Failure::temporary;
        require(status == QC_ERR_STORE, qc_last_error());
        const bool reports_missing_rows = std::string_view(qc_last_error()).contains("left out");
        if (std::string_view(qc_last_error()).contains("arrive out of order")) {
            require(has_faulty_store_, qc_last_error());
            has_announced_late_rows_ = true;
            return Failure::late_rows;
        }
        require(may_miss_rows() || (!reports_missing_rows && std::exchange(has_failed_read_, false)), qc_last_error());
        return reports_missing_rows ? Failure::missing_rows : Failure::temporary;
    }

    // ---- Messages

    void add_message(const qc_message& row) {
        waiting_.emplace_hint(waiting_.end(), row.sequence, Message{row.size_bytes, row.redeliveries});
        newest_ = row.sequence;
        if (row.size_bytes > largest_) allow_one_message(row.size_bytes - std::exchange(largest_, row.size_bytes));
    }

    void allow_one_message(std::int64_t bytes) {
        tracker_->allow_beyond_pool(bytes);
        if (loop_.all_have_hard_limit && loop_.parent != nullptr) loop_.parent->allow_beyond_pool(-bytes);
    }

    void deliver(const qc_message& delivered) {
        world_.note("message", {{"sequence", delivered.sequence}, {"redeliveries", delivered.redeliveries}});
        const auto found = waiting_.find(delivered.sequence);
        require(found != waiting_.end(), "A message is delivered that is in flight, acknowledged, aborted, removed or purged.");
        // With a faulty store, whatever the queue passes stays here. It counts as lost unless it arrives late.
        while (!has_faulty_store_ && waiting_.begin() != found) {
            require(waiting_.begin()->second.has_lost_row, "A message is delivered out of order.");
            waiting_.erase(waiting_.begin());
        }
        const bool is_late = !found->second.was_delivered && delivered.sequence < highest_delivered_;
        require(!is_late || has_announced_late_rows_, "A message arrives late without an error.");
        world_.totals.late += is_late;
        found->second.was_delivered = true;
        Message& message = in_flight_.insert(waiting_.extract(found)).position->second;
        require(!uncommitted_.contains(delivered.sequence), "An uncommitted message is delivered.");
        if (delivered.redeliveries != message.redeliveries + message.stored_redeliveries)
            CHECK_EQUAL(delivered.redeliveries, message.redeliveries);
        CHECK_EQUAL(delivered.size_bytes, message.size);
        Body& body = body_of(delivered);
        require(body.owner == Owner::library, "A body is delivered that is already in flight.");
        body.owner = Owner::consumer;
        message.body = delivered.user;
        highest_delivered_ = std::max(highest_delivered_, delivered.sequence);
        tracker_->allow_beyond_pool(overhead);
        ++world_.totals.deliveries;
        world_.totals.redeliveries += message.redeliveries > 0;
        world_.totals.oversized += loop_.parent != nullptr && loop_.parent->is_exceeded_by(Bytes{2} * message.size);
        world_.last_progress = world_.now;
    }

    Message end_delivery(Sequence sequence) {
        const Message message = in_flight_.extract(sequence).mapped();
        if (message.body == 0) count_bytes(-std::min<std::int64_t>(message.size, overhead));
        tracker_->allow_beyond_pool(-std::int64_t{overhead});
        return message;
    }

    void note_return(Sequence sequence, std::uint32_t redeliveries) {
        Message message = end_delivery(sequence);
        message.redeliveries += redeliveries;
        if (message.body != 0) bodies_.at(message.body).owner = Owner::library;
        if (sequence > removed_through_) waiting_.emplace(sequence, message);
    }

    // ---- Bodies. Their numbers are never reused, so a second free cannot go unnoticed.

    void count_bytes(std::int64_t bytes) {
        bytes_ += bytes;
        if (!may_hold_page()) tracker_->count_bodies(bytes);
    }

    // Returns 0 if the message is not in flight, or if its body has been released.
    std::uint64_t body_in_flight(Sequence sequence) const {
        const auto found = in_flight_.find(sequence);
        return found == in_flight_.end() ? 0 : found->second.body;
    }

    Body& body_of(const qc_message& message) {
        const auto found = bodies_.find(message.user);
        require(found != bodies_.end(), "The library uses a body that has been freed, or that it was never given.");
        require(found->second.sequence == message.sequence, "A message has the body of another.");
        return found->second;
    }

    void hand_over(const qc_message& message) {
        bodies_.emplace(message.user, Body{message.sequence, message.size_bytes, Owner::library});
        count_bytes(message.size_bytes);
        const auto found = waiting_.find(message.sequence);
        if (found != waiting_.end()) found->second.body = message.user;
    }

    void free(std::uint64_t number) {
        const Body body = bodies_.extract(number).mapped();
        count_bytes(-std::int64_t{body.size});
        tracker_->allow_beyond_pool(-body.excused_bytes);
    }

    // The group of 0.3.0 can exceed its bound by a second message here. While a queue's backlog has uncommitted writes, it
    // overlooks that it already caches its one message beyond the limit, and rereads a requeued one ahead of that.
    // Remove this exception together with the fault, which seed 190 of sent_model_overload shows.
    void excuse_reread(const qc_message& first_of_page) {
        if (uncommitted_.empty() || first_of_page.sequence > highest_delivered_ || !waiting_.contains(first_of_page.sequence)) return;
        bodies_.at(first_of_page.user).excused_bytes = first_of_page.size_bytes;
        tracker_->allow_beyond_pool(first_of_page.size_bytes);
    }

    void free_if_ours(std::uint64_t body) {
        if (body != 0 && bodies_.at(body).owner == Owner::consumer) free(body);
    }

    void load(Store::Rows& page) {
        for (qc_message& row : page) {
            row.user = world_.next_body++;
            hand_over(row);
        }
        if (world_.excuses_rereads && is_new_engine() == 0 && !page.empty()) excuse_reread(page.front());
        if (std::ranges::is_sorted(page, {}, &qc_message::sequence)) return;
        ++world_.totals.invalid_pages;
        note_failed_read();
    }

    void note_failed_read() {
        has_failed_read_ = true;
        ++world_.totals.failed_reads;
    }

    // ---- Callbacks

    static int on_fetch(void* context, Sequence first, Sequence last, std::size_t max, Bytes max_bytes, qc_message* out,
                        std::size_t* count) {
        Oracle& self = *static_cast<Oracle*>(context);
        self.world_.note("fetch", {{"queue", self.number_}, {"first", first}, {"last", last}, {"max", max}, {"max_bytes", max_bytes}});
        require(!self.store_.is_reading(), "A queue has two reads.");
        require(first <= last && max > 0, "A read asks for nothing.");
        ++self.world_.totals.reads;
        if (self.store_.fails_at_once()) {
            self.note_failed_read();
            return disk_error;
        }
        std::optional<Store::Rows> page = self.store_.start_read({first, last, max, max_bytes});
        if (!page && self.number_ % 2 == 0) return QC_FETCH_STARTED;
        if (page) self.load(*page);
        if (page) std::ranges::copy(*page, out);
        *count = page ? page->size() : QC_FETCH_STARTED;
        return 0;
    }

    static void on_discard(void* context, const qc_message* message) {
        Oracle& self = *static_cast<Oracle*>(context);
        self.world_.note("discard", {{"queue", self.number_}, {"sequence", message->sequence}});
        const Body body = self.body_of(*message);
        require(body.owner != Owner::consumer, "The library discards a body that belongs to the broker.");
        self.free(message->user);
        self.loop_.is_asleep = false; // a group may evict without a wake-up, and that can make a queue ready
        if (body.owner != Owner::sent) return;
        self.in_flight_.at(body.sequence).body = 0;
        self.count_bytes(std::min<std::int64_t>(body.size, overhead));
        ++self.world_.totals.released;
    }

    static void on_ready(void* context) {
        Oracle& self = *static_cast<Oracle*>(context);
        self.has_on_ready_run_ = true;
        self.note_ready();
    }

    World& world_;
    LoopState& loop_;
    Store& store_;
    const int number_ = world_.next_number++;
    const bool has_faulty_store_;
    bool has_hard_limit_;
    Front front_{loop_.group};
    std::optional<Tracker> tracker_;

    Messages waiting_, in_flight_;
    std::set<Sequence> uncommitted_;                 // even if the message has been removed
    std::unordered_map<std::uint64_t, Body> bodies_; // those that the library has been given, until they are freed
    Bytes bytes_ = 0;                                // of these bodies, and of the entries of released ones
    std::int64_t largest_ = 0;
    Sequence newest_ = 0, highest_delivered_ = 0, removed_through_ = 0;
    bool has_announced_late_rows_ = false;
    bool has_lost_rows_ = false;
    bool has_failed_read_ = false; // for which no pull has failed yet
    bool expects_wake_up_ = false;
    bool has_on_ready_ = false, has_on_ready_run_ = false;
};
