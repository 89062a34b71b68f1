#include "many_queues.hpp"

#include "../output/text.hpp"
#include "../progress.hpp"
#include "bare_queue.hpp"
#include "baselines.hpp"
#include "releasing_queue.hpp"

#include <array>
#include <deque>

namespace {

// The proposed fix reads a whole page regardless of the credit, and caches the remainder.
class PagedBaseline {
  public:
    using Memory = BaselineMemory;

    PagedBaseline(Memory& broker, queuecore::Store& store, const CursorSettings& settings)
        : queue_(broker, store, settings), page_messages_(settings.page) {}

    void open(std::uint64_t first, std::uint64_t last) { queue_.open(first, last); }
    std::size_t pull(qc_message* out, std::size_t credit) {
        if (next_ == page_.size()) {
            page_.resize(page_messages_);
            page_.resize(queue_.pull(page_.data(), page_.size()));
            next_ = 0;
        }
        const std::size_t count = std::min(credit, page_.size() - next_);
        std::copy_n(page_.data() + next_, count, out);
        next_ += count;
        return count;
    }
    void on_sent(std::uint64_t /*sequence*/) {}
    void ack(std::uint64_t sequence) { queue_.ack(sequence); }

  private:
    BaselineQueue<Reads::whole_pages> queue_;
    std::size_t page_messages_, next_ = 0;
    std::vector<qc_message> page_;
};

// In one round trip, each consumer acknowledges the messages that it had in flight at the start, one at a time, and
// asks for another message after each. A real broker would pull only from queues that are ready.
template <typename Queue>
Row drain(const Label& label, Database& database, const CursorSettings& settings) {
    typename Queue::Memory broker(settings.limit);
    std::deque<Queue> queues;
    database.reads = database.single_reads = 0;
    const std::uint64_t each = CursorSettings::messages_per_small_queue;
    std::vector<std::deque<qc_message>> held(settings.queues);
    for (std::uint64_t i = 0; i < held.size(); ++i) queues.emplace_back(broker, database, settings).open(i * each + 1, (i + 1) * each);

    double delivered = 0, round_trips = 0, most_bytes = 0;
    const auto fill_window = [&](std::size_t queue) {
        std::array<qc_message, CursorSettings::window> out{};
        // A bare cursor would interpret a pull of 0 messages as the departure of its consumers.
        while (const std::size_t credit = out.size() - held[queue].size()) {
            const std::size_t count = queues[queue].pull(out.data(), credit);
            if (count == 0) break;
            held[queue].insert(held[queue].end(), out.data(), out.data() + count);
            most_bytes = std::max(most_bytes, static_cast<double>(broker.bytes()));
            for (std::size_t i = 0; i < count; ++i) queues[queue].on_sent(out[i].sequence);
        }
    };
    Progress progress("Paging, prefetch workload, " + label.name);
    for (;; ++round_trips) {
        std::vector<std::size_t> arrived;
        for (std::size_t queue = 0; queue < held.size(); ++queue) {
            fill_window(queue);
            arrived.push_back(held[queue].size());
        }
        if (*std::max_element(arrived.begin(), arrived.end()) == 0) break;
        for (std::size_t queue = 0; queue < held.size(); ++queue) {
            for (; arrived[queue] > 0; --arrived[queue], ++delivered) {
                queues[queue].ack(held[queue].front().sequence);
                database.discard(held[queue].front());
                held[queue].pop_front();
                fill_window(queue);
            }
        }
        progress.update(delivered / static_cast<double>(each * held.size()));
    }
    const auto reads = static_cast<double>(database.reads), single_reads = static_cast<double>(database.single_reads);
    return {label, {delivered, reads, single_reads, round_trips, 100 * most_bytes / static_cast<double>(settings.limit)}};
}

} // namespace

Table compare_many_queues(Database& database, const CursorSettings& settings) {
    const std::string caption = "A prefetch workload with " + count_of(static_cast<double>(settings.queues), "queue") +
                                " and a memory limit of " + size_text(static_cast<double>(settings.limit)) +
                                ". Each queue has one consumer with a prefetch window of " + with_commas(CursorSettings::window) +
                                " messages, so fewer round trips to the consumers mean higher throughput. A per-queue limit has no effect "
                                "unless one queue holds 70 % of the memory.";
    return {"many_queues",
            caption,
            {{"delivered", "delivered"},
             {"reads", "store reads"},
             {"single_reads", "1-message reads"},
             {"round_trips", "round trips"},
             {"most_percent", "peak memory (%)"}},
            {drain<PagedBaseline>({"whole pages below 70 %", fix_label}, database, settings),
             drain<BareQueue>({"bare cursors", our_bare_cursors}, database, settings),
             drain<OwningQueue<Database>>(keeping_group, database, settings),
             drain<LimitedQueue<Database>>(limited_group, database, settings),
             drain<ReleasingQueue<Database>>(releasing_group, database, settings)}};
}
