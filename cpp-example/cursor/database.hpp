// The store: messages in SQLite. The address of a loaded body is in qc_message::user.
#pragma once

#include <queuecore.hpp>
#include <sqlite3.h>

class Database : public queuecore::Store {
  public:
    // Creates the file, with the sequences from 1 to `messages`. It is unlinked at once, so no end of the program leaves it.
    Database(const std::string& file, std::uint64_t messages, std::uint64_t message_size);

    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                      qc_message* out) override;
    void discard(const qc_message& message) noexcept override;

    std::uint64_t reads = 0;

  private:
    struct Close {
        void operator()(sqlite3* database) const { sqlite3_close(database); }
        void operator()(sqlite3_stmt* statement) const { sqlite3_finalize(statement); }
    };

    void run(const std::string& sql);
    void check(int status);

    std::unique_ptr<sqlite3, Close> database_;
    std::unique_ptr<sqlite3_stmt, Close> select_;
};
