// Kills the reference broker under load, and checks that no confirmed message is lost, reordered or stored twice.
// KILLS sets how often; the default is 5. SIGKILL leaves the page cache intact, so this does not test a power failure.
// Link with -lsqlite3 and doctest_main.cpp.
#include "../broker.hpp"
#include "../../store/temporary_file.hpp"
#include "disk.hpp"
#include "../../../tests/harness/test_case.hpp"

#include <csignal>
#include <list>
#include <random>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

using namespace example;

namespace {

constexpr int queues = 4;
constexpr std::uint64_t window = 500, max_messages = 20'000'000;

// What one queue's clients know. It is in shared memory, so it outlives the broker.
struct Memory {
    std::atomic<std::uint64_t> confirmed, received, redelivered;
    std::uint64_t sequence_of[max_messages]; // by message number
};

std::string text_of(std::uint64_t number) { return std::string(100 + number * 37 % 400, static_cast<char>(number)); }

// After a restart, the producer resends everything that is unconfirmed, and the consumer expects redeliveries.
class Clients {
  public:
    Clients(Broker& broker, int index, Memory& memory)
        : broker_(broker), queue_(broker.queues().open(std::to_string(index))), memory_(memory), sent_(memory.confirmed) {}

    void produce() {
        producer_ = broker_.producers().add([this] {
            is_paused_ = false;
            send();
        });
        send();
    }

    void consume() {
        consumer_ = broker_.consumers().subscribe(
            queue_, 50, [this](const owning::Delivery<Body>& message) { receive(message); }, {}, no_connection);
    }

  private:
    void send() {
        while (!is_paused_ && sent_ < memory_.confirmed + window && sent_ + 1 < max_messages) {
            const std::uint64_t number = ++sent_;
            const auto confirm = [this, number](Outcome outcome) {
                CHECK(outcome == Outcome::stored);
                CHECK_EQUAL(number, memory_.confirmed + 1);
                memory_.confirmed = number;
                send();
            };
            is_paused_ = !broker_.producers().publish(producer_, queue_, make_body(std::to_string(number), text_of(number)), confirm);
        }
    }

    void receive(const owning::Delivery<Body>& message) {
        const std::uint64_t number = std::stoull(message.body->id);
        CHECK(message.body->text == text_of(number));
        CHECK_AT_MOST(previous_ + 1, number);
        previous_ = number;
        if (number <= memory_.received) {
            CHECK_EQUAL(message.sequence, memory_.sequence_of[number]); // otherwise it was stored twice
            memory_.redelivered += 1;
        } else {
            CHECK_EQUAL(number, memory_.received + 1); // otherwise one was lost
            CHECK_AT_MOST(memory_.sequence_of[number - 1] + 1, message.sequence);
            memory_.sequence_of[number] = message.sequence;
            memory_.received = number;
        }
        broker_.post([this, sequence = message.sequence] {
            broker_.consumers().on_sent(consumer_, sequence);
            broker_.consumers().acknowledge(consumer_, sequence);
        });
    }

    Broker& broker_;
    const qc_queue_id queue_;
    Memory& memory_;
    ProducerId producer_ = 0;
    ConsumerId consumer_ = 0;
    std::uint64_t sent_, previous_ = 0;
    bool is_paused_ = false;
};

// Runs until it is killed. Some queues get no consumer, so that they build up a backlog for a later life.
[[noreturn]] void live(const std::string& path, Memory* memory, int life, bool is_last) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    log_error = [](const char* /*operation*/, const char* /*reason*/) {};
    log_warning = [](const std::string& /*text*/) {};
    if (life % 2 == 1) { // commits that succeed but report an error make the writer split its batches
        disk::reset();
        disk::lose_every_nth_reply = 3;
    }
    MessageStore store(path, StoreLimits{4ULL << 30, std::chrono::hours(1), 1'000'000});
    Broker broker(store, queuecore::Usage(1 << 20), [](ConnectionId) {});
    std::list<Clients> clients;
    broker.post([&] {
        for (int i = 0; i < queues; ++i) {
            clients.emplace_back(broker, i, memory[i]);
            if (!is_last) clients.back().produce();
            if (is_last || (life + i) % 3 != 0) clients.back().consume();
        }
    });
    while (!is_last || broker.disk_quota().bytes() > 0) usleep(1000);
    _exit(0);
}

std::uint64_t total(const Memory* memory, std::atomic<std::uint64_t> Memory::* field) {
    std::uint64_t sum = 0;
    for (int i = 0; i < queues; ++i) sum += memory[i].*field;
    return sum;
}

} // namespace

TEST_CASE("kills_lose_no_confirmed_message") {
    const int kills = setting("KILLS", 5);
    const TemporaryFile file;
    void* shared = mmap(nullptr, queues * sizeof(Memory), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    CHECK(shared != MAP_FAILED);
    auto* memory = static_cast<Memory*>(shared);
    std::mt19937 random;
    for (int life = 0; life <= kills; ++life) {
        restart_timeout();
        const std::uint64_t goal = total(memory, &Memory::confirmed) + 2 * queues * window; // beyond the duplicates
        const pid_t child = fork();
        CHECK(child >= 0);
        if (child == 0) live(file.path(), memory, life, life == kills);
        int status = 0;
        if (life < kills) {
            while (total(memory, &Memory::confirmed) < goal) CHECK_EQUAL(usleep(1000) + waitpid(child, &status, WNOHANG), 0);
            usleep(random() % 200'000);
            kill(child, SIGKILL);
        }
        waitpid(child, &status, 0);
        CHECK_EQUAL(status, life < kills ? SIGKILL : 0);
    }
    for (int i = 0; i < queues; ++i) CHECK_AT_MOST(memory[i].confirmed, memory[i].received);
    CHECK_EQUAL(Sqlite(file.path()).number("SELECT (SELECT count(*) FROM messages) + bytes FROM totals"), 0);
    std::fprintf(stderr, "  %d kills, %ju messages confirmed, %ju redelivered\n", kills, std::uintmax_t{total(memory, &Memory::confirmed)},
                 std::uintmax_t{total(memory, &Memory::redelivered)});
}
