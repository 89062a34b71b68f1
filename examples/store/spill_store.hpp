// A second database, for the transient messages that do not fit in memory. Needed only by broker/transients.hpp.
//
// Keeping these rows out of the durable store leaves its format and its backups unchanged. It also lets a restart discard
// them by deleting a directory, which needs neither a scan nor free disk space.
#ifndef EXAMPLE_STORE_SPILL_STORE_HPP
#define EXAMPLE_STORE_SPILL_STORE_HPP

#include "message_store.hpp"

#include <atomic>

namespace example {

/// It has the limits of the durable store, whose lock also protects this directory. The first commit creates the files,
/// and their contents last only as long as this object.
class SpillStore {
  public:
    explicit SpillStore(const MessageStore& durable) : directory_(durable.path() + ".spill"), limits_(durable.limits) {
        discard();
    }
    ~SpillStore() { discard(); }

    void commit(Batch& batch) {
        if (!store_) create();
        store_->commit(batch);
    }

    /// Call it only after a commit has succeeded.
    void scan(std::size_t worker, QueueNumber queue, std::uint64_t first, std::uint64_t last,
              const MessageStore::OnMessage& on_message) {
        store_->scan(worker, queue, first, last, on_message);
    }

    /// Any thread may call it.
    void interrupt(std::size_t worker) {
        if (is_open_) store_->interrupt(worker);
    }

  private:
    // SQLite reports a full disk or a lack of file descriptors as a permanent error if it cannot open a file.
    void create() {
        try {
            std::filesystem::remove_all(directory_);
            std::filesystem::create_directory(directory_);
            store_.emplace(directory_ + "/messages.db", limits_);
            is_open_ = true;
        } catch (const std::runtime_error& error) {
            discard();
            throw TemporaryError("cannot create " + directory_ + ": " + error.what());
        }
    }

    // A failure only wastes space, because create() never opens old files.
    void discard() {
        store_.reset();
        std::error_code error;
        std::filesystem::remove_all(directory_, error);
        if (error) log_error(("deleting " + directory_).c_str(), error.message().c_str());
    }

    const std::string directory_;
    const StoreLimits limits_;
    std::optional<MessageStore> store_;
    std::atomic<bool> is_open_{false};
};

} // namespace example

#endif
