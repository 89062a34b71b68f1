// One measured run of the reference broker, followed by the same commits on a store without a broker.
#ifndef BENCH_BROKER_RUN_HPP
#define BENCH_BROKER_RUN_HPP

#include "../../store/temporary_file.hpp"
#include "client.hpp"

#include <fcntl.h>
#include <list>

/// A hung consumer holds one message. Its queue is fully cached, unless it also has a backlog.
enum class Idle { no_consumers, hung_consumers, hung_with_backlogs };

struct Workload {
    std::string name;
    std::size_t bytes = 256;
    bool has_ids = false;
    std::uint64_t backlog = 0; ///< If set, consumers drain this many messages after a restart, without producers.
    double seconds = 2;        ///< Otherwise, producers and consumers run for this long.
    std::size_t queues = 16, window = 256;
    std::chrono::milliseconds commit_delay{0};
    std::size_t idle_queues = 0; ///< Their caches fill 70 % of the memory.
    Idle idle = Idle::no_consumers;
    std::uint64_t memory_limit = 640 << 20;
    std::uint64_t page_bytes = 8 << 20; ///< These queues are very busy, so a page holds two write budgets.
    std::uint32_t page_messages = 32'768;
};

/// A negative value means that the workload does not measure it.
struct Result {
    double per_second = -1, ratio_to_store = -1, transactions_per_message = -1, percent_read = -1, confirm_p99_ms = -1;
    double lag = -1; ///< The most messages that were confirmed but not yet acknowledged, sampled every 100 ms.
};

class Run {
  public:
    explicit Run(const Workload& workload) : workload_(workload), memory_(workload.memory_limit) {}

    Result measure() {
        Result result{};
        const RecordingStore::Commits commits = run_broker(result);
        const double seconds = std::chrono::duration<double>(to_.time - from_.time).count();
        const auto messages = static_cast<double>(to_.deleted - from_.deleted);
        result.per_second = messages / seconds;
        if (workload_.idle_queues == 0) result.ratio_to_store = replay(commits) / seconds;
        result.transactions_per_message = static_cast<double>(to_.commits - from_.commits) / messages;
        return result;
    }

  private:
    double replay(const RecordingStore::Commits& commits) const {
        const TemporaryFile file;
        flush_file_system();
        RecordingStore alone(file.path(), workload_.commit_delay);
        for (std::size_t i = 0; i < from_.commits; ++i) alone.replay(commits[i]);
        if (workload_.backlog > 0) flush_file_system();
        double seconds = 0;
        for (std::size_t i = from_.commits; i < to_.commits; ++i) seconds += alone.replay(commits[i]);
        return seconds;
    }

    RecordingStore::Commits run_broker(Result& result) {
        flush_file_system();
        const TemporaryFile file;
        RecordingStore store(file.path(), workload_.commit_delay);
        Options options;
        options.page_bytes = workload_.page_bytes;
        options.page_messages = workload_.page_messages;
        broker_.emplace(store, memory_, [](ConnectionId) {}, options);
        if (workload_.idle_queues > 0) fill_idle_queues();
        if (workload_.backlog > 0) {
            fill("queue", workload_.queues, workload_.backlog / workload_.queues, workload_.bytes);
            broker_.emplace(store, memory_, [](ConnectionId) {}, options);
            drain(store);
        } else {
            result.lag = run_live(store);
        }
        const auto loaded = static_cast<double>(broker_->group_stats().loaded - loaded_before_);
        result.percent_read = 100 * loaded / static_cast<double>(broker_->delivery_stats().delivered - delivered_before_);
        broker_.reset();
        result.confirm_p99_ms = 1000 * p99_of_confirms();
        return std::move(store.commits);
    }

    // Returns the highest lag.
    double run_live(const RecordingStore& store) {
        start_clients("queue", workload_.queues, [this](Client& client) {
            client.consume();
            client.produce({UINT64_MAX, workload_.window, workload_.bytes, workload_.has_ids});
        });
        std::this_thread::sleep_for(std::chrono::milliseconds(300));
        forget_confirms();
        loaded_before_ = broker_->group_stats().loaded;
        delivered_before_ = broker_->delivery_stats().delivered;
        from_ = store.progress();
        std::uint64_t highest_lag = 0;
        for (const auto start = Clock::now(); seconds_since(start) < workload_.seconds;) {
            on_loop([&] {
                std::uint64_t lag = 0;
                for (const Client& client : clients_) lag += client.lag();
                highest_lag = std::max(highest_lag, lag);
            });
            std::this_thread::sleep_for(std::chrono::milliseconds(100));
        }
        to_ = store.progress();
        return static_cast<double>(highest_lag);
    }

    void drain(const RecordingStore& store) {
        from_ = store.progress();
        from_.time = Clock::now();
        start_clients("queue", workload_.queues, [](Client& client) { client.consume(); });
        while ((to_ = store.progress()).deleted < workload_.backlog) std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }

    // Without consumers, queues cache messages only until the memory is 70 % full, and keep the rest as backlogs.
    void fill_idle_queues() {
        constexpr std::uint64_t messages = 25;
        const std::uint64_t percent = workload_.idle == Idle::hung_consumers ? 71 : 80;
        const std::size_t bytes = workload_.memory_limit * percent / 100 / messages / workload_.idle_queues;
        if (workload_.idle == Idle::hung_consumers) start_clients("idle", workload_.idle_queues, &Client::hang);
        fill("idle", workload_.idle_queues, messages, bytes);
        if (memory_.percent() < 70) throw std::logic_error("the idle queues have not filled the memory");
        if (workload_.idle == Idle::hung_with_backlogs) start_clients("idle", workload_.idle_queues, &Client::hang);
    }

    void fill(const std::string& prefix, std::size_t queues, std::uint64_t each, std::size_t bytes) {
        start_clients(prefix, queues, [&](Client& client) { client.produce({each, workload_.window, bytes, workload_.has_ids}); });
        for (std::uint64_t confirmed = 0; confirmed < queues * each; std::this_thread::sleep_for(std::chrono::milliseconds(10))) {
            confirmed = 0;
            on_loop([&] {
                for (const Client& client : clients_) confirmed += client.confirmed;
            });
        }
        forget_confirms();
        flush_file_system();
    }

    void start_clients(const std::string& prefix, std::size_t queues, const std::function<void(Client&)>& start) {
        on_loop([&] {
            for (std::size_t i = 0; i < queues; ++i) start(clients_.emplace_back(*broker_, prefix + std::to_string(i)));
        });
    }

    void forget_confirms() {
        on_loop([this] {
            for (Client& client : clients_) client.confirm_seconds.clear();
        });
    }

    double p99_of_confirms() const {
        std::vector<float> all;
        for (const Client& client : clients_) all.insert(all.end(), client.confirm_seconds.begin(), client.confirm_seconds.end());
        std::sort(all.begin(), all.end());
        return all.empty() ? -1 : all[all.size() * 99 / 100];
    }

    void on_loop(const EventLoop::Task& event) {
        const auto done = std::make_shared<std::promise<void>>();
        broker_->post([&event, done] {
            event();
            done->set_value();
        });
        done->get_future().wait();
    }

    // Otherwise the kernel would write earlier data during the measurement.
    static void flush_file_system() {
        const int directory = open(std::filesystem::temp_directory_path().c_str(), O_RDONLY);
        syncfs(directory);
        close(directory);
    }

    const Workload workload_;
    const queuecore::Usage memory_;
    std::list<Client> clients_;
    std::optional<Broker> broker_;
    RecordingStore::Progress from_, to_;
    std::uint64_t loaded_before_ = 0, delivered_before_ = 0;
};

#endif
