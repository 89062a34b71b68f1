// Three ways to count a body that several queues share: what each saves, and which promise it breaks. All figures are counts.
#include "../../tests/harness/dice.hpp"
#include "../../tests/harness/simulated_clock.hpp"
#include "broker.hpp"

#include <cstdio>

namespace {

constexpr std::uint32_t large_body = 16 << 10;
constexpr int seeds = 200;

void tick(Broker& broker) {
    simulated_ms += 10;
    broker.tick();
}

// Sends eight times the limit to a subscriber that keeps up, and to one that acknowledges nothing.
void fill_beside(Broker& broker, std::size_t window_of_other) {
    Broker::Topic& topic = broker.add_topic();
    Broker::Subscriber& fast = broker.subscribe(topic, 20);
    broker.subscribe(topic, window_of_other);
    for (std::uint64_t sent = 0; sent < 8 * Broker::limit; sent += large_body) {
        broker.publish(topic, large_body);
        tick(broker);
        fast.acknowledge_one();
    }
}

// 20 messages go to 1,000 subscribers.
std::uint64_t reads_of_burst(Way way, bool has_stalled_subscriber) {
    Broker broker(way);
    if (has_stalled_subscriber) fill_beside(broker, 20);
    broker.reads = 0;
    Broker::Topic& topic = broker.add_topic();
    for (int i = 0; i < 1000; ++i) broker.subscribe(topic, 20);
    for (int i = 0; i < 20; ++i) {
        broker.publish(topic, large_body);
        tick(broker);
    }
    for (int i = 0; i < 20; ++i) {
        for (Broker::Subscriber* subscriber : topic.subscribers) subscriber->acknowledge_one();
        tick(broker);
    }
    return broker.reads;
}

// The peak of real memory as a percentage of the limit, without the one message that each queue may have on top.
std::uint64_t peak_percent(const Broker& broker, std::size_t queues, std::uint32_t body_bytes) {
    const std::uint64_t on_top = queues * (body_bytes + Broker::reference_bytes);
    return (broker.peak_bytes - std::min(broker.peak_bytes, on_top)) * 100 / Broker::limit;
}

// 18 topics get a burst. Each has a subscriber that works it off, and a stalled one.
std::uint64_t peak_after_burst(Way way) {
    Broker broker(way);
    std::vector<Broker::Subscriber*> working;
    for (int i = 0; i < 18; ++i) {
        Broker::Topic& topic = broker.add_topic();
        working.push_back(&broker.subscribe(topic, 20));
        broker.subscribe(topic, 20);
    }
    for (int i = 0; i < 200; ++i) {
        for (Broker::Subscriber* subscriber : working) broker.publish(subscriber->topic, large_body);
        tick(broker);
    }
    for (int i = 0; i < 200; ++i) {
        for (Broker::Subscriber* subscriber : working) subscriber->acknowledge_one();
        tick(broker);
    }
    return peak_percent(broker, 2 * working.size(), large_body);
}

// Each topic has a fast subscriber, and one or two slow ones.
std::uint64_t peak_of_seed(Way way, std::uint64_t seed) {
    Dice dice(seed);
    Broker broker(way);
    const auto bytes = dice.pick<std::uint32_t>({1 << 10, 4 << 10, large_body});
    const std::uint64_t window = dice.one_of({5, 20, 100});
    std::vector<Broker::Topic*> topics(dice.one_of({1, 5, 20, 50}));
    std::vector<std::pair<Broker::Subscriber*, std::uint64_t>> ticks_per_message;
    for (Broker::Topic*& topic : topics) {
        topic = &broker.add_topic();
        ticks_per_message.emplace_back(&broker.subscribe(*topic, window), dice.one_of({1, 2}));
        for (std::uint64_t left = 1 + dice.below(2); left > 0; --left) {
            ticks_per_message.emplace_back(&broker.subscribe(*topic, window), dice.one_of({10, 100, 1000}));
        }
    }
    // On average, each topic gets one message in a tick.
    const std::uint64_t burst = dice.one_of({1, 10, 100});
    for (std::uint64_t now = 0; now < 300; ++now) {
        for (std::uint64_t left = now % burst == 0 ? burst : 0; left > 0; --left) {
            for (Broker::Topic* topic : topics) broker.publish(*topic, bytes);
        }
        for (const auto& [subscriber, ticks] : ticks_per_message) {
            if (dice.one_in(ticks)) subscriber->acknowledge_one();
        }
        tick(broker);
    }
    return peak_percent(broker, ticks_per_message.size(), bytes);
}

// Whether a producer that has paused beside an offline subscriber resumes within 10,000 ticks.
bool resumes_below(Way way, int percent) {
    bool has_resumed = false;
    Broker broker(way);
    fill_beside(broker, 0);
    const auto request = broker.usage.notify_below(percent, [&](qc_status) { has_resumed = true; });
    for (int i = 0; i < 10'000 && !has_resumed; ++i) tick(broker);
    return !broker.usage.cancel(request);
}

void report(const char* name, Way way) {
    int beyond_bound = 0;
    std::uint64_t highest = 0;
    for (int seed = 0; seed < seeds; ++seed) {
        const std::uint64_t percent = peak_of_seed(way, seed);
        beyond_bound += percent > 110 ? 1 : 0;
        highest = std::max(highest, percent);
    }
    std::printf("%s\n  reads for 20 messages to 1,000 subscribers: %ju; beside a stalled subscriber: %ju\n", name,
                std::uintmax_t{reads_of_burst(way, false)}, std::uintmax_t{reads_of_burst(way, true)});
    std::printf("  real memory exceeds the guarantee in %d of %d brokers; the highest is %ju %%\n", beyond_bound, seeds, std::uintmax_t{highest});
    std::printf("  real memory after a burst, with stalled subscribers: %ju %%\n", std::uintmax_t{peak_after_burst(way)});
    for (const int percent : {50, 5}) {
        std::printf("  notify_below(%d) beside an offline subscriber: %s\n", percent, resumes_below(way, percent) ? "resumes" : "hangs");
    }
}

} // namespace

int main() {
    report("each queue counts the body", Way::each_queue);
    report("the first queue, and each one from 90 % on", Way::first_queue);
    report("a tracker with a tenth of the limit", Way::own_tracker);
}
