// The raw history, in a stored queue that keeps each ID live until its message is acknowledged, and confirms a duplicate only
// once its original is stored. dedup.cpp is simpler and safer, but detects duplicates only within the window.
#include <queuecore.hpp>

#include <iostream>

namespace owning = queuecore::owning;
using Clock = std::chrono::steady_clock;

struct Store { // the few messages of this example stay cached
    void read(owning::Page<qc_key>& /*page*/) { throw std::logic_error("unexpected read"); }
};

owning::Group<qc_key, Store> group{queuecore::Usage(1 << 20)};
const qc_queue_id queue = [] { return group.add_queue(std::make_shared<Store>()); }();
const qc_key secret{{42}}; // in a broker: 16 bytes from getrandom(), generated once and stored

qc_key key_of(const std::string& producer, const std::string& id) {
    // Nesting keeps producer "a" with ID "bc" apart from producer "ab" with ID "c". Never call it for an empty ID.
    return queuecore::key_from_bytes(id, queuecore::key_from_bytes(producer, secret));
}

queuecore::ChronoHistory<std::uint64_t> history = [] { // maps each key to its sequence number
    qc_history_options options{};
    options.remember_values = 1;
    return queuecore::ChronoHistory<std::uint64_t>(std::chrono::minutes(5), options);
}();

enum class Action { accept, confirm_duplicate, ask_to_retry };

// Call it when a message arrives, and again after waiting for memory or the write budget.
Action check(const qc_key& key) {
    const auto original = history.original(key, Clock::now());
    if (!original) return Action::accept;
    const std::uint64_t oldest_uncommitted = group.queue_stats(queue).oldest_open_write; // 0 if there is none
    const bool is_stored = oldest_uncommitted == 0 || *original < oldest_uncommitted;
    return is_stored ? Action::confirm_duplicate : Action::ask_to_retry;
}

// Call it together with the push, directly after the second check.
void on_accepted(const qc_key& key, std::uint64_t sequence) { history.insert(key, sequence, Clock::now()); }

// Always make these two calls together, or the retry of a lost message would be confirmed.
void abort_write(const qc_key& key, std::uint64_t sequence) {
    group.aborted(queue, sequence);
    history.forget_key(key);
}

void on_message_gone(const qc_key& key) { // acknowledged, expired, dropped or dead-lettered
    if (const qc_entry entry = history.find(key, Clock::now()).entry) history.erase(entry);
}

void on_timer() { // for example every 100 ms
    const Clock::time_point now = Clock::now();
    while (history.gc(now, 1000) && Clock::now() - now < std::chrono::milliseconds(3)) {}
}

void publish(const qc_key& key) {
    static std::uint64_t sequence = 0;
    const Action action = check(key);
    if (action == Action::accept) {
        group.push(queue, ++sequence, sizeof key + QC_MESSAGE_OVERHEAD_BYTES, key, owning::Write::uncommitted);
        on_accepted(key, sequence);
        std::cout << "accepted as " << sequence << '\n';
    } else {
        std::cout << (action == Action::ask_to_retry ? "retry later\n" : "confirmed duplicate\n");
    }
}

int main() {
    const qc_key key = key_of("a", "bc");
    publish(key);
    publish(key);
    abort_write(key, 1);
    publish(key);
    group.committed(queue, 2);
    group.pull(queue, 1, [](const auto& message) {
        group.ack(queue, message.sequence);
        on_message_gone(message.body);
    });
    on_timer();
    publish(key_of("ab", "c"));
    publish(key);
    std::cout << history.stats().live << " live, " << history.stats().remembered << " remembered\n";
}
// prints: accepted as 1
// prints: retry later
// prints: accepted as 2
// prints: accepted as 3
// prints: confirmed duplicate
// prints: 1 live, 1 remembered
