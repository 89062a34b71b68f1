// The changes that a broker submits to the writer, and their outcomes.
#ifndef EXAMPLE_STORE_CHANGE_HPP
#define EXAMPLE_STORE_CHANGE_HPP

#include "message.hpp"

#include <functional>
#include <optional>
#include <variant>
#include <vector>

namespace example {

enum class Outcome {
    stored,
    rejected, ///< The message can never be stored, or its queue was deleted.
    unknown,  ///< The broker has stopped or the connection has closed. The client should reconnect and resend.
};
using Confirm = std::function<void(Outcome)>;

/// Identifies a queue in the store. It counts from 1, and is reused once a deleted queue's messages are gone.
using QueueNumber = std::uint64_t;

/// Creates a queue, or marks it as deleted if the name is empty.
struct NameQueue {
    QueueNumber queue;
    std::string name;
    std::uint64_t first_sequence;
};

struct Insert {
    QueueNumber queue;
    std::uint64_t sequence;
    Body body;
    std::optional<qc_key> key; ///< For deduplication.
};

/// Deletes one message, which no other change may delete. Its size saves a lookup. The store sets that to 0 if the row
/// was lost, and a Recount has already subtracted it. The store also caps it at its own total, as it does the result of an
/// EraseSlice, because a lost row can reappear after a Recount.
struct Erase {
    QueueNumber queue;
    std::uint64_t sequence, disk_bytes;
};

/// Deletes the oldest messages of a range, but only as many as fit into its limits, which can be none.
struct EraseSlice {
    QueueNumber queue;
    std::uint64_t first, last, max_messages, max_bytes;

    // The store fills in the results.
    std::vector<std::uint64_t> erased{};
    std::uint64_t disk_bytes = 0;
    std::uint64_t next_bytes = 0; ///< The size of the range's oldest remaining message, or 0 if there is none.
};

/// Corrects the saved total after rows have been lost, whose sizes nobody knows. It scans all messages, while the other
/// changes wait.
struct Recount {
    std::uint64_t old_bytes = 0, new_bytes = 0; ///< The store fills these in.
};

/// Only causes a commit, which brings the key log up to date with the wall clock.
struct EmptyChange {};

struct Change {
    /// Deletes have their own lane in the writer, so that they can free a full store while an insert is being retried.
    /// Recounts and empty changes join them, because they need no room either.
    enum Lane { writes, deletes };

    Lane lane() const { return std::holds_alternative<Insert>(what) || std::holds_alternative<NameQueue>(what) ? writes : deletes; }

    /// The most bytes of messages that it inserts or deletes.
    std::uint64_t max_bytes() const {
        if (const auto* insert = std::get_if<Insert>(&what)) return disk_size_of(insert->body);
        if (const auto* erase = std::get_if<Erase>(&what)) return erase->disk_bytes;
        if (const auto* slice = std::get_if<EraseSlice>(&what)) return slice->max_bytes;
        return 0;
    }

    std::variant<NameQueue, Insert, Erase, EraseSlice, Recount, EmptyChange> what;
    std::function<void(const Change&, Outcome)> on_done;
    std::uint64_t ticket = 0; ///< The store numbers each change at its first attempt, to recognize it in a retry.
};
using Batch = std::vector<Change>;

} // namespace example

#endif
