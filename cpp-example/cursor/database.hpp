// The demo's message store, backed by SQLite.
#pragma once

#include <queuecore/owning.hpp>
#include <sqlite3.h>

class Database : public queuecore::Store {
  public:
    // Creates the file with sequence numbers 1 to `messages`. The file is unlinked immediately, so it is never left
    // behind, however the program exits.
    Database(const std::string& file, std::uint64_t messages, std::uint64_t message_size);

    // Reads for a baseline or a bare cursor. The address of a loaded body is in qc_message::user.
    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes, qc_message* out) override;
    void discard(const qc_message& message) noexcept override;

    // Reads for an owning group. The queue's sequences are higher than those of the rows by `offset`.
    void read(queuecore::owning::Page<std::string>& page, std::uint64_t offset = 0);

    std::uint64_t reads = 0;
    std::uint64_t single_reads = 0; // those that have brought one message

  private:
    struct Close {
        void operator()(sqlite3* database) const { sqlite3_close(database); }
        void operator()(sqlite3_stmt* statement) const { sqlite3_finalize(statement); }
    };

    // Calls take(sequence, body) for each row of one read.
    template <typename Take>
    void read_rows(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes, Take take);
    void run(const std::string& sql);
    void check(int status);

    std::unique_ptr<sqlite3, Close> database_;
    std::unique_ptr<sqlite3_stmt, Close> select_;
};
