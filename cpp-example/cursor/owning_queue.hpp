// Queues of an owning group, with the calls of the baselines. The replays pull at each queue in turn and have no clock, so
// they call neither next_ready() nor tick(). A broker needs both: see docs/cursor.md.
#pragma once

#include "incident.hpp"
#include <queuecore/owning.hpp>

// Keeps each body until its acknowledgement. As in the report, the queue has no limit of its own. As with the baselines, a message
// counts only the bytes of its body.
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
        auto options = settings.page_options<qc_queue_options>();
        options.limit_bytes = limit_bytes;
        id_ = group_.add_queue(std::make_shared<Reader>(Reader{store}), options);
    }

    void open(std::uint64_t first, std::uint64_t last) { group_.open(id_, first, last); }

    // Returns whether the new message stays in memory.
    bool push(const qc_message& message) {
        std::string body(message.size_bytes, '\0');
        return group_.push(id_, message.sequence, message.size_bytes, std::move(body)) == queuecore::owning::Pushed::cached;
    }

    // The bodies stay with the group, so the messages in `out` have none to discard.
    std::size_t pull(qc_message* out, std::size_t credit) {
        return group_.pull(id_, credit, [&](const auto& message) { *out++ = {message.sequence, 0, message.size_bytes, 0}; });
    }

    void on_sent(std::uint64_t /*sequence*/) {}
    void ack(std::uint64_t sequence) { group_.ack(id_, sequence); }

  protected:
    Group& group_;
    qc_queue_id id_{};
};

// Has the broker's limit as its own. A queue stops reading at 70 % of its own limit, so for a single queue this is the rule of the
// proposed fix.
template <typename Store>
class LimitedQueue : public OwningQueue<Store> {
  public:
    LimitedQueue(typename OwningQueue<Store>::Memory& broker, Store& store, const CursorSettings& settings)
        : OwningQueue<Store>(broker, store, settings, settings.limit) {}
};
