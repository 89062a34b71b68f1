// The SQLite store of the read-ahead benchmark.
#pragma once

#include <queuecore.hpp>

#include <chrono>
#include <string>
#include <vector>

struct sqlite3;
struct sqlite3_stmt;

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

constexpr std::uint32_t body_bytes = 1024;

class Sqlite {
  public:
    Sqlite(const std::string& file, std::uint64_t messages);
    Sqlite(const Sqlite&) = delete;
    ~Sqlite();

    /// Returns the bodies of up to `max_messages` messages with sequences from `first` to `last`.
    std::vector<std::string> read(std::uint64_t first, std::uint64_t last, std::size_t max_messages);

  private:
    void run(const std::string& sql);
    void check(int status);

    std::string file_;
    sqlite3* database_ = nullptr;
    sqlite3_stmt* select_ = nullptr;
};
