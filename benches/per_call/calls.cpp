// per-call c|cpp SCALE: times each call of the deduplicator, skip_missing and remove_through, through the C API or the C++
// classes. It prints a row and its nanoseconds on each line, for run.py, which also describes the workload.
#include "../../tests/harness/check.h"

#include <queuecore.hpp>

#include <map>
#include <print>
#include <ranges>
#include <thread>

namespace {

using namespace std::chrono_literals;

constexpr qc_key secret{{42}};

// The C API, with the signatures of queuecore::Deduplicator. Like a C program, it reuses one buffer for its output.
class CDeduplicator {
  public:
    CDeduplicator(std::chrono::nanoseconds window, const qc_key& key) { ok(qc_dedup_create(window.count(), &key, nullptr, &dedup_)); }
    CDeduplicator(const CDeduplicator&) = delete;
    CDeduplicator& operator=(const CDeduplicator&) = delete;
    ~CDeduplicator() { qc_dedup_destroy(dedup_); }

    qc_key key_of(std::string_view queue, std::string_view producer, std::string_view id, std::string_view body) {
        qc_key key;
        ok(qc_dedup_key_of(dedup_, queue.data(), queue.size(), producer.data(), producer.size(), id.data(), id.size(), body.data(),
                           body.size(), &key));
        return key;
    }
    qc_dedup_publish arrive(const qc_key& key, std::uint64_t connection, std::uint64_t reply) {
        qc_dedup_publish publish;
        ok(qc_dedup_arrive(dedup_, &key, connection, reply, &publish));
        return publish;
    }
    void begin_write(qc_dedup_publish publish, auto submit) {
        qc_dedup_write write;
        ok(qc_dedup_begin_write(dedup_, publish, &write));
        submit(write);
    }
    std::string_view receipt(const std::vector<qc_dedup_write>& writes) {
        std::size_t size = 0;
        buffer_.resize(std::max<std::size_t>(buffer_.size(), QC_DEDUP_RECEIPT_BYTES(writes.size())));
        ok(qc_dedup_receipt(writes.data(), writes.size(), buffer_.data(), buffer_.size(), &size));
        return {buffer_.data(), size};
    }
    void stored(const qc_dedup_write& write) { ok(qc_dedup_stored(dedup_, &write)); }
    void reject(qc_dedup_publish publish) { ok(qc_dedup_reject(dedup_, publish)); }
    bool next_answer() {
        qc_dedup_answer answer;
        return qc_dedup_next_answer(dedup_, &answer) == QC_OK;
    }
    void close(std::uint64_t connection) { ok(qc_dedup_close(dedup_, connection)); }
    void tick() { ok(qc_dedup_tick(dedup_)); }
    std::uint64_t load(std::string_view receipts) {
        std::uint64_t loaded = 0;
        ok(qc_dedup_load(dedup_, receipts.data(), receipts.size(), &loaded));
        return loaded;
    }
    std::uint64_t restore(const qc_record* records, std::size_t count) {
        std::uint64_t restored = 0;
        ok(qc_dedup_restore(dedup_, records, count, &restored));
        return restored;
    }
    std::string_view save(qc_dedup_position& position) {
        std::size_t size = 0;
        ok(qc_dedup_save(dedup_, &position, buffer_.data(), 64 << 10, &size));
        return {buffer_.data(), size};
    }
    qc_dedup_stats stats() {
        qc_dedup_stats stats{};
        stats.struct_size = sizeof stats;
        ok(qc_dedup_get_stats(dedup_, &stats));
        return stats;
    }
    static void skip_missing(queuecore::Group& group, qc_queue_id queue) { ok(qc_group_skip_missing(group.c_ptr(), queue)); }
    static void remove_through(queuecore::Group& group, qc_queue_id queue, std::uint64_t last) {
        ok(qc_group_remove_through(group.c_ptr(), queue, last));
    }

  private:
    static void ok(qc_status status) { CHECK(status == QC_OK); }

    qc_dedup* dedup_ = nullptr;
    std::string buffer_ = std::string(64 << 10, '\0');
};

struct CppDeduplicator : queuecore::Deduplicator<> {
    using Deduplicator::Deduplicator;
    static std::string receipt(const std::vector<qc_dedup_write>& writes) { return queuecore::receipt(writes.data(), writes.size()); }
    static void skip_missing(queuecore::Group& group, qc_queue_id queue) { group.skip_missing(queue); }
    static void remove_through(queuecore::Group& group, qc_queue_id queue, std::uint64_t last) { group.remove_through(queue, last); }
};

class Timings {
  public:
    // Times `work`, which makes `count` calls or handles that many IDs.
    void add(std::string_view row, std::uint64_t count, auto work) {
        const auto start = std::chrono::steady_clock::now();
        work();
        const std::chrono::duration<double, std::nano> elapsed = std::chrono::steady_clock::now() - start;
        totals_[row].first += elapsed.count();
        totals_[row].second += static_cast<double>(count);
    }
    void print() const {
        for (const auto& [row, total] : totals_) std::println("{}\t{}", row, total.first / total.second);
    }

  private:
    std::map<std::string_view, std::pair<double, double>> totals_;
};

template <typename Dedup>
class Workload {
  public:
    explicit Workload(std::uint64_t scale) : scale_(scale), keys_(batch_), publishes_(batch_) {}

    void run() {
        for (std::uint64_t first = 0; first < ids_; first += batch_) store_batch(first);
        for (std::uint64_t first = 0; first < ids_ / 10; first += batch_) retry_and_abandon_batch(first);
        restart();
        expire();
        skip_and_remove();
        timings_.print();
    }

  private:
    // Times one call of `step` for each publish of a batch.
    void time_batch(std::string_view row, auto step) {
        timings_.add(row, batch_, [&] {
            for (std::uint64_t index = 0; index < batch_; ++index) step(index);
        });
    }
    void derive_keys(std::uint64_t first) {
        time_batch("key_of", [&](std::uint64_t index) {
            const std::uint64_t id = first + index;
            keys_[index] = dedup_.key_of("orders", "", {reinterpret_cast<const char*>(&id), sizeof id}, body_);
        });
    }
    void arrive(std::string_view row) {
        time_batch(row, [&](std::uint64_t index) { publishes_[index] = dedup_.arrive(keys_[index], index % connections_, index); });
    }
    void take_answers() {
        time_batch("next_answer", [&](std::uint64_t) { CHECK(dedup_.next_answer()); });
    }

    void store_batch(std::uint64_t first) {
        derive_keys(first);
        arrive("arrive");
        writes_.clear();
        time_batch("begin_write", [&](std::uint64_t index) {
            dedup_.begin_write(publishes_[index], [&](const qc_dedup_write& write) { writes_.push_back(write); });
        });
        timings_.add("receipt", batch_, [&] { CHECK(!dedup_.receipt(writes_).empty()); });
        time_batch("stored", [&](std::uint64_t index) { dedup_.stored(writes_[index]); });
        take_answers();
    }

    void retry_and_abandon_batch(std::uint64_t first) {
        derive_keys(first);
        arrive("arrive, a duplicate");
        take_answers();
        derive_keys(ids_ + first);
        arrive("arrive");
        time_batch("stats", [&](std::uint64_t) { CHECK(dedup_.stats().unanswered == batch_); });
        time_batch("tick, idle", [&](std::uint64_t) { dedup_.tick(); });
        time_batch("reject", [&](std::uint64_t index) { dedup_.reject(publishes_[index]); });
        take_answers();
        arrive("arrive");
        timings_.add("close", batch_, [&] {
            for (std::uint64_t connection = 0; connection < connections_; ++connection) dedup_.close(connection);
        });
        take_answers();
    }

    void restart() {
        std::string snapshot(QC_DEDUP_RECEIPT_BYTES(ids_), '\0'); // written once now, so that no page fault is timed
        snapshot.clear();
        timings_.add("save", ids_, [&] {
            qc_dedup_position position{};
            for (std::size_t size = SIZE_MAX; size != snapshot.size(); snapshot += dedup_.save(position)) size = snapshot.size();
        });
        Dedup replica(1h, secret);
        timings_.add("load", ids_, [&] { CHECK_EQUAL(replica.load(snapshot), ids_); });
    }

    void expire() {
        Dedup brief(1s, secret);
        std::vector<qc_record> records(ids_);
        for (auto&& [id, record] : std::views::enumerate(records)) std::memcpy(&record.key, &id, sizeof id);
        const std::chrono::nanoseconds now = std::chrono::system_clock::now().time_since_epoch();
        for (qc_record& record : records) record.inserted_at = now.count();
        timings_.add("restore", ids_, [&] { CHECK_EQUAL(brief.restore(records.data(), records.size()), ids_); });
        std::this_thread::sleep_for(1100ms);
        timings_.add("tick, expiring", ids_, [&] {
            while (brief.stats().remembered > 0) brief.tick();
        });
    }

    void skip_and_remove() {
        struct EmptyStore : queuecore::Store {
            std::size_t fetch(std::uint64_t, std::uint64_t, std::size_t, std::uint64_t, qc_message*) override { return 0; }
        } store;
        queuecore::Group group{queuecore::Usage(1 << 30)};
        std::vector<qc_queue_id> queues(1000 * scale_);
        for (qc_queue_id& queue : queues) group.open_counted(queue = group.add_queue(store), 1, 5, 5);
        while (group.missing_messages() < 5 * queues.size()) {
            qc_message message;
            std::size_t count = 0;
            for (const qc_queue_id queue : queues) qc_group_pull(group.c_ptr(), queue, 1, &message, &count);
        }
        timings_.add("skip_missing", queues.size(), [&] {
            for (const qc_queue_id queue : queues) Dedup::skip_missing(group, queue);
        });
        for (const qc_queue_id queue : queues) group.open_counted(queue, 6, ids_, ids_ - 5);
        timings_.add("remove_through", queues.size(), [&] {
            for (const qc_queue_id queue : queues) Dedup::remove_through(group, queue, ids_ / 2);
        });
    }

    const std::uint64_t scale_, ids_ = 1'000'000 * scale_, batch_ = 4000 * scale_, connections_ = 1000 * scale_;
    const std::string body_ = std::string(100, 'x');
    Dedup dedup_{1h, secret};
    std::vector<qc_key> keys_;
    std::vector<qc_dedup_publish> publishes_;
    std::vector<qc_dedup_write> writes_;
    Timings timings_;
};

} // namespace

int main(int argc, char** argv) {
    CHECK_EQUAL(argc, 3);
    const std::uint64_t scale = std::stoull(argv[2]);
    if (argv[1] == std::string_view("c")) {
        Workload<CDeduplicator>(scale).run();
    } else {
        Workload<CppDeduplicator>(scale).run();
    }
}
