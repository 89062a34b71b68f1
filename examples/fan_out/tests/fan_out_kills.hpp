// Kills the broker of examples/fan_out under load, KILLS times. The clients keep their state in shared memory.
#ifndef QUEUECORE_TESTS_EXAMPLES_FAN_OUT_KILLS_HPP
#define QUEUECORE_TESTS_EXAMPLES_FAN_OUT_KILLS_HPP

#include "fan_out_broker.hpp"

#include <csignal>
#include <random>
#include <sys/mman.h>
#include <sys/prctl.h>

namespace kills {

constexpr int subscribers = 6, window = 20;

// Message n contains the number n. The producer continues after the last stored one, so that is its sequence number too.
struct Shared {
    std::atomic<std::uint64_t> published, confirmed, missed, received[subscribers];
};

[[noreturn]] inline void live(const std::string& path, Shared& shared, std::uint64_t retained, int life, bool is_last) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    example::log_warning = [](const std::string& /*text*/) {};
    fan_out::Options options;
    options.retained_messages = retained;
    Server server(path, options);
    shared.published = example::Sqlite(path).number("SELECT max(last) FROM logs");
    CHECK_AT_MOST(shared.confirmed, shared.published);

    const std::function<void()> publish = [&] {
        const std::uint64_t number = ++shared.published;
        server.topics.publish("a/b", std::to_string(number) + std::string(4'000, ' '));
        server.broker.when_stored([&, number] {
            shared.confirmed = number;
            publish();
        });
    };
    const auto send = [&](const fan_out::Delivery& delivery) {
        auto& received = shared.received[delivery.subscription];
        CHECK_EQUAL(std::stoull(delivery.message.text), delivery.sequence);
        CHECK_AT_MOST(delivery.sequence - delivery.missed, received + 1); // otherwise one was lost silently
        if (delivery.missed > 0) CHECK_AT_MOST(delivery.sequence - 1 + retained, shared.published);
        shared.missed += delivery.missed;
        received = std::max(received.load(), delivery.sequence);
        server.broker.post([&, id = delivery.subscription, sequence = delivery.sequence] {
            server.connection->on_sent(1);
            CHECK(server.topics.ack(*server.connection, id, sequence));
        });
    };
    server.run([&] {
        server.connection = server.broker.connect(send).lock().get();
        for (int id = 0; id < subscribers; ++id) {
            if (life == 0) server.topics.subscribe(id, id % 2 == 0 ? "a/b" : "a/#");
            if (is_last || (life + id) % 4 != 0) server.topics.attach(*server.connection, id, window);
        }
        for (int i = 0; i < window && !is_last; ++i) publish();
    });
    for (const auto& received : shared.received) {
        while (!is_last || received < shared.confirmed) usleep(1000);
    }
    _exit(0);
}

} // namespace kills

template <std::uint64_t retained>
void a_kill_loses_no_confirmed_message() {
    const int count = setting("KILLS", 4);
    const example::TemporaryFile file;
    void* address = mmap(nullptr, sizeof(kills::Shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(address != MAP_FAILED);
    auto& shared = *static_cast<kills::Shared*>(address);
    std::mt19937 random;
    for (int life = 0; life <= count; ++life) {
        restart_timeout();
        const std::uint64_t goal = shared.confirmed + 200;
        const pid_t child = fork();
        CHECK(child >= 0);
        if (child == 0) kills::live(file.path(), shared, retained, life, life == count);
        int status = 0;
        if (life < count) {
            while (shared.confirmed < goal) CHECK_EQUAL(usleep(1000) + waitpid(child, &status, WNOHANG), 0);
            usleep(random() % 20'000);
            kill(child, SIGKILL);
        }
        waitpid(child, &status, 0);
        CHECK_EQUAL(status, life < count ? SIGKILL : 0);
    }
    CHECK_EQUAL(shared.missed > 0, retained > 0);
}
TEST_CASE("a_kill_loses_no_confirmed_message<0>") { a_kill_loses_no_confirmed_message<0>(); }
TEST_CASE("a_kill_loses_no_confirmed_message<100>") { a_kill_loses_no_confirmed_message<100>(); }

#endif
