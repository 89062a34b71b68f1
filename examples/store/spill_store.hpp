// A second database, for the transient messages that do not fit in memory. Needed only by broker/transients.hpp.
//
// Keeping these rows out of the durable store leaves its format and its backups unchanged. It also lets a restart discard
// them by deleting files, which needs neither a scan nor free disk space. Commits are flushed all the same, because a
// failed write would otherwise go unnoticed, and return corrupt messages later.
#ifndef EXAMPLE_STORE_SPILL_STORE_HPP
#define EXAMPLE_STORE_SPILL_STORE_HPP

#include "message_store.hpp"

#include <atomic>

namespace example {

/// It has the limits of the durable store, whose lock also protects these files. The first commit creates them, and they
/// last only as long as this object. Their directory may be a link or a mount point, but serves only one store.
class SpillStore {
  public:
    explicit SpillStore(const MessageStore& durable) : directory_(durable.path() + ".spill"), limits_(durable.limits) { discard(); }
    ~SpillStore() { discard(); }

    void commit(Batch& batch) {
        if (!store_) create();
        explain_corruption([&] {
            store_->commit(batch);
            shrink_if_empty();
        });
    }

    /// Call it only after a commit has succeeded.
    void scan(std::size_t worker, QueueNumber queue, std::uint64_t first, std::uint64_t last, std::uint64_t page_bytes,
              const MessageStore::OnMessage& on_message) {
        explain_corruption([&] { store_->scan(worker, queue, first, last, page_bytes, on_message); });
    }

    /// Any thread may call it.
    void interrupt(std::size_t worker) {
        if (is_open_) store_->interrupt(worker);
    }

  private:
    std::string path() const { return directory_ + "/transient-messages.db"; }

    // SQLite reports a full disk or a lack of file descriptors as a permanent error if it cannot open a file.
    void create() {
        try {
            delete_files();
            std::filesystem::create_directory(directory_);
            store_.emplace(path(), limits_);
            is_open_ = true;
        } catch (const std::runtime_error& error) {
            discard();
            throw TemporaryError("cannot create " + path() + ": " + error.what());
        }
    }

    // Otherwise, durable messages could never use that part of the disk again.
    // A failure is retried when a later commit leaves the store empty.
    void shrink_if_empty() {
        try {
            store_->shrink_if_empty();
        } catch (const TemporaryError& error) {
            log_error(("shrinking " + path()).c_str(), error.what());
        }
    }

    // A failure only wastes space, because create() never opens old files.
    void discard() {
        store_.reset();
        try {
            delete_files();
        } catch (const std::filesystem::filesystem_error& error) {
            log_error("deleting the transient messages", error.what());
        }
    }

    void delete_files() const {
        for (const char* suffix : {"", "-wal", "-shm", "-journal", ".lock", ".reserve"}) std::filesystem::remove(path() + suffix);
    }

    // The usual advice would make an operator salvage the durable store, which is healthy.
    void explain_corruption(const std::function<void()>& work) const {
        try {
            work();
        } catch (const DatabaseError& error) {
            const std::string reason = error.what();
            const std::size_t advice = reason.find(salvage_advice);
            if (advice == std::string::npos) throw;
            throw DatabaseError(path() + ": " + reason.substr(0, advice) + "; restart the broker, which discards that file");
        }
    }

    const std::string directory_;
    const StoreLimits limits_;
    std::optional<MessageStore> store_;
    std::atomic<bool> is_open_{false};
};

} // namespace example

#endif
