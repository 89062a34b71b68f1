#include "many_queues.hpp"

#include "../output/text.hpp"
#include "../progress.hpp"
#include "bare_queue.hpp"
#include "rivals.hpp"

#include <array>
#include <deque>

namespace {

// Each engine has queues by number, and the same calls.

// Queues that nothing connects but their memory.
template <typename Queue>
class Separate {
  public:
    Separate(queuecore::Store& store, const CursorSettings& settings) : broker(settings.limit), store_(store), settings_(settings) {}

    void add(std::uint64_t first, std::uint64_t last) { queues_.emplace_back(broker, store_, settings_).open(first, last); }
    // To a bare cursor, a pull of 0 would say that the consumers have left.
    std::size_t pull(std::size_t queue, qc_message* out, std::size_t credit) { return credit == 0 ? 0 : queues_[queue].pull(out, credit); }
    void ack(std::size_t queue, std::uint64_t sequence) { queues_[queue].ack(sequence); }

    typename Queue::Memory broker;

  private:
    queuecore::Store& store_;
    const CursorSettings& settings_;
    std::deque<Queue> queues_;
};

// The report's resolution reads a whole page whatever the credit is, and keeps the rest.
class PagedRival {
  public:
    using Memory = RivalMemory;

    PagedRival(Memory& broker, queuecore::Store& store, const CursorSettings& settings)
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
    void ack(std::uint64_t sequence) { queue_.ack(sequence); }

  private:
    RivalQueue<Reads::whole_pages> queue_;
    std::size_t page_messages_, next_ = 0;
    std::vector<qc_message> page_;
};

class Grouped {
  public:
    Grouped(queuecore::Store& store, const CursorSettings& settings) : broker(settings.limit), store_(store) {
        options_.page_messages = settings.page;
        options_.page_bytes = settings.page * settings.message_size;
    }

    void add(std::uint64_t first, std::uint64_t last) { group_.open(ids_.emplace_back(group_.add_queue(store_, options_)), first, last); }
    std::size_t pull(std::size_t queue, qc_message* out, std::size_t credit) { return group_.pull(ids_[queue], out, credit); }
    void ack(std::size_t queue, std::uint64_t sequence) { group_.ack(ids_[queue], sequence); }

    queuecore::Usage broker;

  private:
    queuecore::Store& store_;
    queuecore::Group group_{broker};
    qc_queue_options options_{};
    std::vector<qc_queue_id> ids_;
};

// Counts the reads that bring one message.
class CountedStore : public queuecore::Store {
  public:
    explicit CountedStore(Database& database) : database_(database) {}

    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes, qc_message* out) override {
        const std::size_t count = database_.fetch(first, last, max_messages, max_bytes, out);
        reads += 1;
        single_reads += count == 1 ? 1 : 0;
        return count;
    }
    void discard(const qc_message& message) noexcept override { database_.discard(message); }

    double reads = 0, single_reads = 0;

  private:
    Database& database_;
};

// In one round trip, each consumer acknowledges what it had when that began, one message after the other, and asks for another one
// each time. A broker would pull only where a queue is ready.
template <typename Engine>
Row drain(const std::string& name, Database& database, const CursorSettings& settings) {
    CountedStore store(database);
    Engine engine(store, settings);
    const std::uint64_t each = CursorSettings::messages_per_small_queue;
    std::vector<std::deque<qc_message>> held(settings.queues);
    for (std::uint64_t i = 0; i < held.size(); ++i) engine.add(i * each + 1, (i + 1) * each);

    double delivered = 0, round_trips = 0, most_bytes = 0;
    const auto fill_window = [&](std::size_t queue) {
        std::array<qc_message, CursorSettings::window> out{};
        while (const std::size_t count = engine.pull(queue, out.data(), out.size() - held[queue].size())) {
            held[queue].insert(held[queue].end(), out.data(), out.data() + count);
            most_bytes = std::max(most_bytes, static_cast<double>(engine.broker.bytes()));
        }
    };
    Progress progress("cursor, many queues, " + name);
    for (;; ++round_trips) {
        std::vector<std::size_t> arrived;
        for (std::size_t queue = 0; queue < held.size(); ++queue) {
            fill_window(queue);
            arrived.push_back(held[queue].size());
        }
        if (*std::max_element(arrived.begin(), arrived.end()) == 0) break;
        for (std::size_t queue = 0; queue < held.size(); ++queue) {
            for (; arrived[queue] > 0; --arrived[queue], ++delivered) {
                engine.ack(queue, held[queue].front().sequence);
                store.discard(held[queue].front());
                held[queue].pop_front();
                fill_window(queue);
            }
        }
        progress.update(delivered / static_cast<double>(each * held.size()));
    }
    return {name, {delivered, store.reads, store.single_reads, round_trips, 100 * most_bytes / static_cast<double>(settings.limit)}};
}

} // namespace

Table compare_many_queues(Database& database, const CursorSettings& settings) {
    const std::string caption = count_of(static_cast<double>(settings.queues), "queue") + " within " +
                                size_text(static_cast<double>(settings.limit)) + ". Each has a consumer with a window of " +
                                with_commas(CursorSettings::window) + " messages, so fewer round trips mean a higher throughput. "
                                "The first row is the report's fix.";
    return {"many_queues",
            caption,
            {{"delivered", "delivered"},
             {"reads", "reads"},
             {"single_reads", "of one message"},
             {"round_trips", "round trips"},
             {"most_percent", "most memory, %"}},
            {drain<Separate<PagedRival>>("whole pages below 70 %", database, settings),
             drain<Separate<QueuecoreQueue>>("bare cursors", database, settings),
             drain<Grouped>("a group", database, settings)}};
}
