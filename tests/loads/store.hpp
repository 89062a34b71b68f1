// The store of one simulated queue. It answers the group's reads, and keeps account of the bodies.
#ifndef QUEUECORE_TESTS_LOADS_STORE_HPP
#define QUEUECORE_TESTS_LOADS_STORE_HPP

#include "../harness/page.hpp"
#include "table.hpp"
#include "world.hpp"
#include <queuecore.hpp>

struct Messages {
    std::uint64_t bytes = KiB;
    std::uint64_t sequence_step = 1;
    bool has_mixed_sizes = false; // from 1/64 of `bytes` up to `bytes`
    Count large_one_in = 0;       // one message in so many has `large_bytes` instead; 0: none
    Bytes large_bytes = 256 * KiB;
    Bytes max_extra_bytes = 0; // each message is larger by a random amount below this
};

struct Counts {
    Counts& operator+=(const Counts& other) {
        reads += other.reads;
        loaded += other.loaded;
        delivered += other.delivered;
        acknowledged += other.acknowledged;
        discarded += other.discarded;
        failed_reads += other.failed_reads;
        longest_wait = std::max(longest_wait, other.longest_wait);
        return *this;
    }

    std::uint64_t reads = 0;
    std::uint64_t loaded = 0;
    std::uint64_t delivered = 0;
    std::uint64_t acknowledged = 0;
    std::uint64_t discarded = 0;
    std::uint64_t failed_reads = 0;
    Nanoseconds longest_wait = 0; // from a pull that should have delivered, up to the next delivery
};

// What `before_read` throws to fail a read at once.
struct StoreError {
    Sequence corrupt = 0; // the message, if the store can tell
};

class QueueStore : public queuecore::Store {
  public:
    qc_queue_id id() const { return id_; }

    // Fails a read if all of these connections are busy, instead of letting it wait.
    void refuse_reads_beyond(Connections& of_store) {
        connections = &of_store;
        before_read = [this](Sequence /*first*/, std::size_t /*max_messages*/) {
            if (connections->has_free(world_.schedule.now())) return;
            has_failed_read_ = true; // if next_ready has started the read, a later pull reports it
            throw StoreError{};
        };
    }

    // Returns the number of whole pages in the delivered messages from before the restart. No pager can do with fewer reads.
    Count least_reads(std::size_t page_messages, Bytes page_bytes) const {
        Count reads = 0;
        const std::size_t end = std::min<std::size_t>(table.passed(), stored_);
        for (std::size_t at = 0; at < end; ++reads) {
            Page page(page_messages, page_bytes);
            while (at < end && page.add(message_of(table.rows()[at]))) ++at;
        }
        return reads;
    }

    Table table;
    Counts counts;
    std::optional<Nanoseconds> read_time; // replaces that of the disk
    Nanoseconds reads_fail_after = 0;     // 0: they succeed
    std::uint64_t first_unreadable = UINT64_MAX;
    std::function<void(Sequence first, std::size_t max_messages)> before_read; // may throw a StoreError
    Connections* connections = nullptr;                                        // without them, any number of reads run at once

  protected:
    // It has `stored` messages from before a restart.
    QueueStore(World& world, const Messages& messages, Count stored)
        : table(messages.sequence_step), world_(world), messages_(messages), stored_(stored) {
        for (Count i = 0; i < stored; ++i) append(false);
    }

    // Passes the result of an asynchronous read to the group. It has failed if there is no page.
    virtual void finish_read(const std::optional<std::vector<qc_message>>& page) = 0;

    const Row& append(bool is_uncommitted) {
        const std::uint64_t halvings = messages_.has_mixed_sizes ? world_.dice.below(7) : 0;
        const bool is_large = messages_.large_one_in > 0 && world_.dice.one_in(messages_.large_one_in);
        const Bytes extra_bytes = messages_.max_extra_bytes > 0 ? world_.dice.below(messages_.max_extra_bytes) : 0;
        return table.append(is_large ? messages_.large_bytes : (messages_.bytes >> halvings) + extra_bytes, is_uncommitted);
    }

    // The handle of a body is its size.
    static qc_message message_of(const Row& row) { return {row.sequence, row.bytes, row.bytes, 0}; }

    void create_body(Bytes bytes) {
        world_.body_bytes += bytes;
        world_.peak_body_bytes = std::max(world_.peak_body_bytes, world_.body_bytes);
    }

    void free_body(Bytes bytes) {
        CHECK_AT_MOST(bytes, world_.body_bytes);
        world_.body_bytes -= bytes;
    }

    World& world_;
    const Messages messages_;
    qc_queue_id id_ = 0; // 0 once the queue is removed
    bool has_failed_read_ = false;

  private:
    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                      qc_message* out) override {
        if (world_.disk.hides_errors) return 0;
        if (reads_fail_after > 0) return fail_after(reads_fail_after);
        if (first + max_messages > first_unreadable) return fail_after(world_.disk.read_time);
        if (before_read) {
            counts.failed_reads += 1;
            before_read(first, max_messages);
            counts.failed_reads -= 1;
        }
        Page page(max_messages, max_bytes);
        const Schedule::Event on_end = world_.on_read(id_, fill(page, first, last));
        counts.reads += 1;
        counts.loaded += page.messages.size();
        for (const qc_message& row : page.messages) create_body(row.size_bytes);
        const Nanoseconds usual_time = read_time.value_or(world_.disk.read_time);
        if (usual_time == 0) return page.copy_to(out);
        Nanoseconds time = world_.about(usual_time);
        for (const qc_message& row : page.messages) time += world_.disk.time_per_row + world_.disk.time_per_mib * row.size_bytes / MiB;
        return start_read(time, std::move(page.messages), on_end);
    }

    PageEnd fill(Page& page, Sequence first, Sequence last) const {
        // Such a store stops at the end of each block of 32 messages.
        const std::size_t rest_of_block = world_.disk.returns_short_pages ? 32 - table.index_of(first) % 32 : SIZE_MAX;
        for (const Row& row : table.rows().subspan(table.index_of(first))) {
            if (row.sequence > last) break;
            CHECK(!row.is_uncommitted);
            if ((!row.is_deleted || world_.disk.returns_deleted_rows) && !page.add(message_of(row))) return PageEnd::no_room;
            if (page.messages.size() > rest_of_block) {
                page.messages.pop_back();
                return PageEnd::stopped_early;
            }
        }
        return PageEnd::no_more_rows;
    }

    std::size_t start_read(Nanoseconds time, std::optional<std::vector<qc_message>> page, const Schedule::Event& on_end) {
        if (connections != nullptr) time = connections->occupy(world_.schedule.now(), time);
        world_.schedule.after(time, [this, id = id_, page = std::move(page), on_end] {
            if (id != id_) {
                for (const qc_message& row : page.value_or({})) free_body(row.size_bytes);
                return;
            }
            finish_read(page);
            on_end();
        });
        return QC_FETCH_STARTED;
    }

    void discard(const qc_message& message) noexcept override {
        free_body(message.user);
        counts.discarded += 1;
    }

    std::size_t fail_after(Nanoseconds time) {
        has_failed_read_ = true;
        counts.failed_reads += 1;
        return start_read(time, std::nullopt, world_.on_read(id_, PageEnd::failed));
    }

    const Count stored_;
};

#endif
