// Refuses a corrupt write-ahead log. SQLite takes the first invalid frame for the end of the log, and silently drops all
// commits from there on. See "The Write-Ahead Log" in sqlite.org/fileformat2.html.
//
// A crash or a failed commit leaves invalid frames too, even with intact ones behind them. But each frame's checksum
// continues from its predecessor's, and nothing is appended to a commit before its flush has succeeded. So an intact
// commit frame with an intact successor proves that everything before it was once on disk.
//
// It also refuses a log whose database is missing or empty, because SQLite would delete that log. A crash cannot cause
// this state, since the store flushes a new database and its directory before the first commit (recovery.hpp).
#ifndef EXAMPLE_STORE_LOG_CHECK_HPP
#define EXAMPLE_STORE_LOG_CHECK_HPP

#include "errors.hpp"

#include <arpa/inet.h>
#include <array>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <unistd.h>
#include <utility>

namespace example {

/// Create it before the first connection. SQLite has no locks on the log, so a second descriptor does no harm here.
class LogCheck {
  public:
    explicit LogCheck(const std::string& database) {
        const std::string path = database + "-wal";
        std::ifstream log(path, std::ios::binary);
        if (!log && errno == ENOENT) return;
        std::string header(32, 0);
        const bool is_empty = !read(log, header), is_repaired = !is_empty && repair_counter(header);
        const State state = is_empty ? State::without_commits : examine(header, log);
        if (!log.is_open() || log.bad()) throw TemporaryError("cannot read " + path + ": " + std::strerror(errno));
        if (state != State::without_commits && is_missing_or_empty(database)) {
            throw DatabaseError(path + (state == State::corrupt ? " is corrupt, and" : " has commits, but") +
                                " its database is missing or empty. Put the database back if it was moved, or delete"
                                " this log to start afresh without its messages. Otherwise, treat the store as corrupt" +
                                salvage_advice);
        }
        if (state == State::corrupt) throw DatabaseError(path + " is corrupt, and starting would lose confirmed messages" + salvage_advice);
        if (is_repaired) write_header(path, header);
        is_log_torn = state == State::torn;
        if (!is_log_torn) return;
        log_warning(path +
                    " ends with an unreadable commit. A power loss or a failed write can leave an unconfirmed one;"
                    " otherwise, confirmed messages may be lost; " +
                    keep_copy(path));
    }

    bool is_log_torn = false;

  private:
    enum class State { without_commits, intact, torn, corrupt };
    using Checksum = std::array<std::uint32_t, 2>;

    // SQLite also takes a file of one byte for an empty one. It reports any other error itself.
    static bool is_missing_or_empty(const std::string& database) {
        std::error_code error;
        return std::filesystem::file_size(database, error) <= 1 || error == std::errc::no_such_file_or_directory;
    }

    static bool is_valid_header(const std::string& header) {
        return field(header, 0) >> 1 == 0x377f0682 >> 1 && extend({}, header, 0, 24) == stored_checksum(header, 24);
    }

    // When SQLite reuses the log, a partial write can leave the new checkpoint counter in the old header. That looks like
    // corruption, but the first half of the checksum is off by just that difference, and the second half confirms it.
    static bool repair_counter(std::string& header) {
        std::string repaired = header;
        const std::uint32_t counter = native_word(&header[12]) + field(header, 24) - extend({}, header, 0, 24)[0];
        std::memcpy(&repaired[12], &counter, sizeof counter);
        return is_valid_header(repaired) && std::exchange(header, repaired) != repaired;
    }

    static void write_header(const std::string& path, const std::string& header) {
        const int file = open(path.c_str(), O_WRONLY | O_CLOEXEC);
        const bool is_written = file >= 0 && pwrite(file, header.data(), 32, 0) == 32; // the recovery flushes it
        if (file >= 0) close(file);
        if (!is_written) throw TemporaryError("cannot write " + path + ": " + std::strerror(errno));
    }

    static State examine(const std::string& header, std::istream& log) {
        Checksum previous = stored_checksum(header, 24);
        const bool has_header = is_valid_header(header);
        std::string salt = has_header ? header.substr(16, 8) : ""; // frames with another one are left from an earlier log
        std::string frame(24 + (has_header ? field(header, 8) : 16384), 0);
        State state = State::without_commits;
        for (bool is_valid = has_header, follows_lost_commit = false; read(log, frame);) {
            const Checksum stored = stored_checksum(frame, 16);
            const bool has_salt = salt.empty() || frame.compare(8, 8, salt) == 0;
            const bool has_checksum = (has_salt || is_valid) && field(frame, 0) != 0 && // it does not cover the salt
                                      extend(extend(previous, frame, 0, 8), frame, 24, frame.size()) == stored;
            const bool is_intact = has_salt && has_checksum, is_current = has_salt || has_checksum;
            if (is_intact) salt = frame.substr(8, 8);
            if (is_intact && follows_lost_commit) return State::corrupt;
            is_valid = is_valid && is_intact;
            const bool is_commit = is_current && field(frame, 4) != 0, is_lost_commit = is_commit && !is_valid;
            if (is_commit) state = is_valid ? State::intact : State::torn;
            follows_lost_commit = is_lost_commit && is_intact;
            previous = stored;
        }
        return state;
    }

    // The copy must leave room for a checkpoint of the whole log and for SQLite's index, or deletes would fail.
    static std::string keep_copy(const std::string& path) {
        namespace fs = std::filesystem;
        const std::string copy = path + ".torn";
        if (fs::space(path).available < 2 * fs::file_size(path) + (1 << 20)) return "the disk has no room for a copy";
        unlink(copy.c_str());
        const int file = open(copy.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        std::ifstream log(path, std::ios::binary);
        std::string block(1 << 16, 0);
        bool is_copied = file >= 0;
        for (off_t at = 0; is_copied && (read(log, block) || log.gcount() > 0); at += log.gcount()) {
            is_copied = pwrite(file, block.data(), log.gcount(), at) == log.gcount();
        }
        is_copied = is_copied && log.eof() && fsync(file) == 0;
        if (file >= 0) close(file);
        if (!is_copied) unlink(copy.c_str());
        return is_copied ? "a copy is in " + copy : "copying it has failed";
    }

    static bool read(std::istream& log, std::string& bytes) {
        return !log.read(bytes.data(), static_cast<std::streamsize>(bytes.size())).fail();
    }

    static std::uint32_t native_word(const char* bytes) {
        std::uint32_t word = 0;
        std::memcpy(&word, bytes, sizeof word);
        return word;
    }
    static std::uint32_t field(const std::string& bytes, std::size_t at) { return ntohl(native_word(&bytes[at])); }
    static Checksum stored_checksum(const std::string& bytes, std::size_t at) { return {field(bytes, at), field(bytes, at + 4)}; }

    static Checksum extend(Checksum sum, const std::string& bytes, std::size_t from, std::size_t to) {
        auto [first, second] = sum;
        for (const char* data = bytes.data(); from + 8 <= to; from += 8) {
            first += native_word(data + from) + second;
            second += native_word(data + from + 4) + first;
        }
        return {first, second};
    }
};

} // namespace example

#endif
