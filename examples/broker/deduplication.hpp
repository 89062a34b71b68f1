// Recognizes a producer's retry within the deduplication window, with one deduplicator for all queues.
//
// The database format fixes how this broker derives and saves its keys, so the ID alone decides what is a duplicate. In a
// broker with a new store, use the deduplicator's own key_of() and receipts instead.
#ifndef EXAMPLE_BROKER_DEDUPLICATION_HPP
#define EXAMPLE_BROKER_DEDUPLICATION_HPP

#include "ticket.hpp"

namespace example {

/// Where the answer to a publish goes.
struct Reply {
    Ticket ticket;
    qc_queue_id queue;
};

class Deduplication : public queuecore::Deduplicator<Reply> {
  public:
    Deduplication(MessageStore& store, const qc_key& secret)
        : Deduplicator(store.limits.id_window, secret, options_for(store.limits)), secret_(secret) {
        store.load_keys([this](const std::vector<qc_record>& records) { restore(records.data(), records.size()); });
    }

    qc_key key_of(const Queue& queue, const std::string& id) {
        const std::uint64_t scope[] = {queue.number, queue.first_sequence}; // IDs are unique per queue
        buffer_.assign(reinterpret_cast<const char*>(scope), sizeof scope).append(id);
        return queuecore::key_from_bytes(buffer_, secret_);
    }

  private:
    static qc_dedup_options options_for(const StoreLimits& limits) {
        qc_dedup_options options{};
        options.max_ids = limits.max_ids;
        return options;
    }

    const qc_key secret_;
    std::string buffer_;
};

} // namespace example

#endif
