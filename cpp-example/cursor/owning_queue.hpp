// Adapts the queues of an owning group to the interface of the baselines. The replays pull from the queues round-robin
// and have no clock, so they call neither next_ready() nor tick(). A real broker requires both: see docs/cursor.md.
#pragma once

#include "incident.hpp"
#include <queuecore/owning.hpp>

// Keeps each body until it is acknowledged. As in the incident report, the queue has no limit of its own. As with the
// baselines, only a message's body counts towards the limit.
template <typename Store>
class OwningQueue {
    // All queues read from one store, which outlives them.
    struct Reader {
        Store& store;
        void read(queuecore::owning::Page<std::string>& page) { store.read(page); }
    };
    using Group = queuecore::owning::Group<std::string, Reader>;

  public:
    struct Memory {
        explicit Memory(std::uint64_t limit) : usage(limit), group(usage) {}
        std::uint64_t bytes() const { return usage.bytes(); }

        queuecore::Usage usage;
        Group group;
    };

    OwningQueue(Memory& broker, Store& store, const CursorSettings& settings, std::uint64_t limit_bytes = 0) : group_(broker.group) {
        auto options = settings.has_default_page() ? qc_queue_options{} : settings.page_options<qc_queue_options>();
        options.limit_bytes = limit_bytes;
        id_ = group_.add_queue(std::make_shared<Reader>(Reader{store}), options);
    }

    void open(std::uint64_t first, std::uint64_t last) { group_.open(id_, first, last); }

    // Returns whether the new message is cached.
    bool push(const qc_message& message) {
        std::string body(message.size_bytes, '\0');
        return group_.push(id_, message.sequence, message.size_bytes, std::move(body)) == queuecore::owning::Pushed::cached;
    }

    // The group owns the bodies, so the messages in `out` have none to discard.
    std::size_t pull(qc_message* out, std::size_t credit) {
        return group_.pull(id_, credit, [&](const auto& message) { *out++ = {message.sequence, 0, message.size_bytes, 0}; });
    }

    void on_sent(std::uint64_t /*sequence*/) {}
    void ack(std::uint64_t sequence) { group_.ack(id_, sequence); }

  protected:
    Group& group_;
    qc_queue_id id_{};
};

// Uses the broker's limit as the queue's own. A queue stops reading at 70 % of its own limit, so a single queue then
// follows the same rule as the proposed fix.
template <typename Store>
class LimitedQueue : public OwningQueue<Store> {
  public:
    LimitedQueue(typename OwningQueue<Store>::Memory& broker, Store& store, const CursorSettings& settings)
        : OwningQueue<Store>(broker, store, settings, settings.limit) {}
};
