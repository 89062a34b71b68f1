// hosts ENGINE LOAD MESSAGES [times]: runs one workload, either with a broker that frees its bodies manually or with
// the owning group. With `times`, it prints the duration of each step in nanoseconds. run.py calls this program.
#include <queuecore/owning.hpp>

#include <array>
#include <iostream>

namespace {

// A body allocates nothing itself, because that would hide the cost of the owning layer.
using Body = std::array<std::uint64_t, 4>;
constexpr std::uint32_t size_bytes = 100;
constexpr std::size_t credit = 32;

struct ByHand {
    struct Journal : queuecore::Store {
        std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                          qc_message* out) override {
            std::size_t count = 0;
            for (; first + count <= last && count < max_messages && (count == 0 || (count + 1) * size_bytes <= max_bytes); ++count) {
                out[count] = load(first + count);
            }
            return count;
        }
        void discard(const qc_message& message) noexcept override { delete reinterpret_cast<Body*>(message.user); }
    };
    static qc_message load(std::uint64_t sequence) {
        return {sequence, reinterpret_cast<std::uintptr_t>(new Body{sequence}), size_bytes, 0};
    }

    void push(std::uint64_t sequence) {
        const qc_message message = load(sequence);
        if (!group.push(queue, message)) journal.discard(message);
    }
    void push_uncommitted(std::uint64_t sequence, queuecore::Reservation memory) {
        const qc_message message = load(sequence);
        if (!group.push_reserved(queue, message, memory, true)) journal.discard(message);
    }
    std::size_t consume() {
        const std::size_t count = group.pull(queue, batch.data(), credit);
        for (std::size_t i = 0; i < count; ++i) {
            sum += reinterpret_cast<Body*>(batch[i].user)->front();
            if (group.ack(queue, batch[i].sequence)) journal.discard(batch[i]);
        }
        return count;
    }

    Journal journal;
    queuecore::Group group{queuecore::Usage(1 << 30)};
    qc_queue_id queue = group.add_queue(journal);
    std::array<qc_message, credit> batch{};
    std::uint64_t sum = 0;
};

struct Owning {
    struct Journal {
        void read(queuecore::owning::Page<Body>& page) {
            for (std::uint64_t sequence = page.first(); page.add(sequence, size_bytes, Body{sequence});) sequence += 1;
        }
    };

    void push(std::uint64_t sequence) { group.push(queue, sequence, size_bytes, Body{sequence}); }
    void push_uncommitted(std::uint64_t sequence, queuecore::Reservation memory) {
        group.push_reserved(queue, sequence, std::move(memory), Body{sequence}, queuecore::owning::Write::uncommitted);
    }
    std::size_t consume() {
        return group.pull(queue, credit, [&](const auto& delivery) {
            sum += delivery.body.front();
            group.ack(queue, delivery.sequence);
        });
    }

    queuecore::owning::Group<Body, Journal> group{queuecore::Usage(1 << 30)};
    qc_queue_id queue = group.add_queue(std::make_shared<Journal>());
    std::uint64_t sum = 0;
};

// Returns whether each body has arrived.
template <typename Host>
bool play(const std::string& load, std::uint64_t messages, bool is_timed) {
    Host host;
    const auto usage = host.group.usage(host.queue);
    std::vector<std::chrono::steady_clock::time_point> times(is_timed ? 2 * messages : 0);
    times.clear();
    const auto end_step = [&] {
        if (is_timed) times.push_back(std::chrono::steady_clock::now());
    };
    if (load == "backlog") {
        host.group.open(host.queue, 1, messages);
    } else if (load == "cache") {
        for (std::uint64_t sequence = 1; sequence <= messages; ++sequence) {
            host.push(sequence);
            end_step();
        }
    } else if (load == "single") {
        for (std::uint64_t sequence = 1; sequence <= messages; ++sequence) {
            host.push(sequence);
            host.consume();
        }
    } else if (load == "reserved") {
        for (std::uint64_t sequence = 1; sequence <= messages; ++sequence) {
            host.push_uncommitted(sequence, usage->try_acquire(size_bytes));
            host.group.committed(host.queue, sequence);
            host.consume();
        }
    }
    while (host.consume() > 0) end_step();
    for (std::size_t i = 1; i < times.size(); ++i) std::cout << std::chrono::nanoseconds(times[i] - times[i - 1]).count() << '\n';
    return host.sum == messages * (messages + 1) / 2;
}

} // namespace

int main(int count, char** arguments) {
    if (count < 4) return 2;
    const auto engine = std::string(arguments[1]) == "owning" ? play<Owning> : play<ByHand>;
    return engine(arguments[2], std::stoull(arguments[3]), count > 4) ? 0 : 1;
}
