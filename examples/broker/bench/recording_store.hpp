// The examples' store, with a record of its commits, so that they can be replayed without a broker.
#ifndef BENCH_BROKER_RECORDING_STORE_HPP
#define BENCH_BROKER_RECORDING_STORE_HPP

#include "../../store/message_store.hpp"

#include <atomic>
#include <random>
#include <thread>

using namespace example;

using Clock = std::chrono::steady_clock;

inline double seconds_since(Clock::time_point start) { return std::chrono::duration<double>(Clock::now() - start).count(); }

/// Returns incompressible bytes.
inline std::string payload(std::uint64_t number, std::size_t bytes) {
    static const std::string noise = [] {
        std::string all(1 << 20, '\0');
        std::generate(all.begin(), all.end(), std::mt19937());
        return all;
    }();
    return noise.substr(number * 4099 % (noise.size() - bytes), bytes);
}

class RecordingStore : public MessageStore {
  public:
    /// A change without its body, which would take too much memory. Its size is that of the text or of the row.
    struct Entry {
        enum Kind : std::uint8_t { name, insert, erase } kind;
        std::uint8_t id_bytes;
        std::uint32_t queue, size;
        std::uint64_t sequence;
    };
    using Commits = std::vector<std::vector<Entry>>;

    /// Each commit takes `delay` longer, as on a slower disk.
    RecordingStore(const std::string& path, std::chrono::milliseconds delay) : MessageStore(path), delay_(delay) {}

    void commit(Batch& batch) override {
        commit_with_delay(batch);
        std::vector<Entry>& entries = commits.emplace_back();
        entries.reserve(batch.size());
        std::uint64_t erased = 0;
        for (const Change& change : batch) erased += entries.emplace_back(entry_of(change)).kind == Entry::erase ? 1 : 0;
        const std::lock_guard lock(mutex_);
        progress_ = {commits.size(), progress_.deleted + erased, Clock::now()};
    }

    /// The totals at the end of a commit. Measuring from one commit to another avoids partial batches.
    struct Progress {
        std::size_t commits = 0;
        std::uint64_t deleted = 0;
        Clock::time_point time{};
    };
    Progress progress() const {
        const std::lock_guard lock(mutex_);
        return progress_;
    }

    /// Commits the recorded changes, and returns the seconds that the store has taken.
    double replay(const std::vector<Entry>& entries) {
        Batch batch;
        for (const Entry& entry : entries) batch.push_back(change_of(entry));
        const auto start = Clock::now();
        commit_with_delay(batch);
        return seconds_since(start);
    }

    Commits commits; ///< Only the writer uses it while a broker exists.

  private:
    void commit_with_delay(Batch& batch) {
        MessageStore::commit(batch);
        std::this_thread::sleep_for(delay_);
    }

    static Entry entry_of(const Change& change) {
        if (const auto* insert = std::get_if<Insert>(&change.what)) {
            return {Entry::insert, std::uint8_t(insert->body->id.size()), std::uint32_t(insert->queue),
                    std::uint32_t(insert->body->text.size()), insert->sequence};
        }
        if (const auto* erase = std::get_if<Erase>(&change.what)) {
            return {Entry::erase, 0, std::uint32_t(erase->queue), std::uint32_t(erase->disk_bytes), erase->sequence};
        }
        const auto& name = std::get<NameQueue>(change.what); // the workloads purge nothing
        return {Entry::name, 0, std::uint32_t(name.queue), 0, name.first_sequence};
    }

    static Change change_of(const Entry& entry) {
        if (entry.kind == Entry::name) return {NameQueue{entry.queue, std::to_string(entry.queue), entry.sequence}, nullptr};
        if (entry.kind == Entry::erase) return {Erase{entry.queue, entry.sequence, entry.size}, nullptr};
        const Body body = make_body(std::string(entry.id_bytes, 'i'), payload(entry.sequence, entry.size));
        const auto key = entry.id_bytes == 0 ? std::nullopt : std::optional(qc_key{});
        return {Insert{entry.queue, entry.sequence, body, key}, nullptr};
    }

    const std::chrono::milliseconds delay_;
    mutable std::mutex mutex_; // guards progress_
    Progress progress_;
};

#endif
