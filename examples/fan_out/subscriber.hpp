// One subscriber's queue and its connection. For a message with many subscribers, the queue has the ID and a null body.
//
// Each body is looked up in the shared cache during the pull. On a miss, one read loads the bodies for the remaining
// credit. A slow socket would not use them all, so that is capped at twice the messages sent since the last miss, with
// a minimum of one. The next pull then waits until half of the window is free, or for 100 ms. If the read fails, the
// message is put back, and a timer retries. If it succeeds but the body is missing, the subscriber's entry is deleted,
// so that the queue can continue.
#ifndef FAN_OUT_SUBSCRIBER_HPP
#define FAN_OUT_SUBSCRIBER_HPP

#include "body_cache.hpp"
#include <queuecore/owning.hpp>

#include <set>

namespace fan_out {

namespace owning = queuecore::owning;

// Writes a body from `offset` on without blocking, and returns how many bytes it has taken. If those were not all, call
// Subscriber::dispatch() when the socket is writable again. It must neither throw nor call the broker.
using Socket = std::function<std::size_t(MessageId id, const std::string& body, std::size_t offset)>;

// What all subscribers share.
struct Shared {
    Database& database;
    BodyCache cache;
    std::set<SubscriberId> postponed{}; // the broker resumes them from its timer
    std::uint64_t sent_bodies = 0;
    std::uint64_t loaded_bodies = 0;
    std::uint64_t lost_bodies = 0; // counted once per subscriber
    std::uint64_t failed_reads_of_entries = 0;
    std::uint64_t failed_reads_of_bodies = 0;
};

class Subscriber : public std::enable_shared_from_this<Subscriber> {
  public:
    using Group = owning::Group<Body, Subscriber>;

    Subscriber(SubscriberId id, Shared& shared, Group& group) : id_(id), shared_(shared), group_(group) {}

    // ---- The connection calls these.

    // Replaces the connection. The new one has at most `window` messages in flight.
    void connect(std::size_t window, Socket socket) {
        disconnect();
        window_ = credit_ = window;
        socket_ = std::move(socket);
        dispatch();
    }

    // The messages in flight go to the next connection.
    void disconnect() {
        window_ = credit_ = 0;
        socket_ = nullptr;
        unsent_ = {};
        group_.consumers_left(queue_);
    }

    // If the database fails, this throws and changes nothing.
    void ack(MessageId id) {
        if (id > highest_sent_) return; // It is wrong, or from before a restart: then the message comes again.
        shared_.database.delete_entry(id_, id);
        if (group_.ack(queue_, id) == owning::Settled::not_in_flight) return group_.remove_message(queue_, id);
        credit_ += 1;
        // A subscriber that is behind the cache would otherwise need a read for each acknowledgement.
        if (has_missed_cache_ && 2 * credit_ < window_) {
            shared_.postponed.insert(id_);
        } else {
            dispatch();
        }
    }

    // Sends as much as the credit and the socket allow.
    void dispatch() {
        if (!flush() || is_backing_off_ || credit_ == 0) return;
        has_missed_cache_ = false;
        try {
            group_.pull(queue_, credit_, [this](const owning::Delivery<Body>& message) { return send(message); });
        } catch (const example::DatabaseError&) {
            shared_.failed_reads_of_entries += 1; // Log it. No message is lost.
            back_off();
        }
    }

    // What waits for the socket: never more than one body.
    std::size_t unsent_bytes() const { return unsent_.body ? unsent_.body->size() - unsent_.offset : 0; }

    // ---- The broker and the group call these.

    // `newest` is the last message that the database has for this subscriber, or 0.
    void open(MessageId newest) {
        queue_ = group_.add_queue(shared_from_this());
        group_.open(queue_, 1, newest);
    }

    void close() { group_.remove_queue(queue_); }

    void push(MessageId id, const Body& body) { group_.push(queue_, id, entry_bytes + size_of(body), body); }

    void read(owning::Page<Body>& page) {
        shared_.database.read_entries(id_, page.first(), [&](const Database::Row& row) {
            const Body body = row.is_null(1) ? nullptr : std::make_shared<std::string>(row.bytes(1));
            return page.add(row.number(0), entry_bytes + size_of(body), body);
        });
    }

    void resume() {
        is_backing_off_ = false;
        dispatch();
    }

  private:
    // The true size of a message without its body: the pointer, what the allocator adds to its block, and the queue's entry.
    static constexpr std::size_t entry_bytes = sizeof(Body) + 16 + QC_MESSAGE_OVERHEAD_BYTES;

    struct Unsent {
        MessageId id = 0;
        Body body;
        std::size_t offset = 0;
    };

    // A full socket ends the pull. The group sees only IDs, so its limit would not bound the bodies in a buffer of ours.
    owning::Flow send(const owning::Delivery<Body>& message) {
        try {
            unsent_ = {message.sequence, message.body ? message.body : shared_body(message.sequence)};
            if (!unsent_.body) return skip_lost_body(message.sequence);
        } catch (const example::DatabaseError&) {
            shared_.failed_reads_of_bodies += 1; // Log it.
            group_.put_back(queue_, message.sequence);
            back_off();
            return owning::Flow::stop;
        }
        credit_ -= 1;
        highest_sent_ = std::max(highest_sent_, message.sequence);
        sent_since_miss_ += 1;
        shared_.sent_bodies += 1;
        return flush() ? owning::Flow::go_on : owning::Flow::stop;
    }

    // The read has succeeded without finding the body, so retrying would block this subscriber indefinitely.
    owning::Flow skip_lost_body(MessageId id) {
        shared_.database.delete_entry(id_, id);
        group_.ack(queue_, id);
        shared_.lost_bodies += 1; // Log it, and raise an alert: the store is corrupt.
        return owning::Flow::go_on;
    }

    // Returns whether the socket has taken all. The body goes then, and not with its acknowledgement.
    bool flush() {
        if (!unsent_.body) return true;
        unsent_.offset += socket_(unsent_.id, *unsent_.body, unsent_.offset);
        if (unsent_bytes() == 0) group_.sent(queue_, std::exchange(unsent_, {}).id);
        return !unsent_.body;
    }

    // After a miss, one read gets the next bodies, up to the credit. It ends before they push each other out of the cache.
    // Returns null if the store has lost the body.
    Body shared_body(MessageId id) {
        BodyCache& cache = shared_.cache;
        Body wanted = cache.find(id);
        if (wanted) return wanted;
        has_missed_cache_ = true;
        // A slow socket takes few of them before other subscribers have pushed the rest out. So read at most twice what it has taken.
        const std::size_t max_rows = std::clamp<std::size_t>(2 * std::exchange(sent_since_miss_, 0), 1, credit_);
        std::size_t bytes = 0;
        shared_.database.read_shared_bodies(id_, id, max_rows, [&](const Database::Row& row) {
            if (row.is_null(1) || cache.find(row.number(0))) return true;
            const Body body = std::make_shared<std::string>(row.bytes(1));
            if (row.number(0) == id) wanted = body;
            cache.add(row.number(0), body);
            shared_.loaded_bodies += 1;
            bytes += size_of(body);
            return bytes < cache.budget() / 2;
        });
        return wanted;
    }

    // After put_back(), the queue is ready again at once, and the loop would spin.
    void back_off() {
        is_backing_off_ = true;
        shared_.postponed.insert(id_);
    }

    SubscriberId id_;
    Shared& shared_;
    Group& group_;
    qc_queue_id queue_ = 0;
    Socket socket_;
    std::size_t window_ = 0;
    std::size_t credit_ = 0;
    Unsent unsent_;
    MessageId highest_sent_ = 0;
    std::size_t sent_since_miss_ = 0;
    bool has_missed_cache_ = false; // in the last pull
    bool is_backing_off_ = false;
};

} // namespace fan_out

#endif
