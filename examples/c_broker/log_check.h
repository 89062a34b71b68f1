// Tells a corrupt write-ahead log from one that a crash has torn. SQLite takes the first invalid frame for the end of the
// log, and silently drops all commits from there on. See "The Write-Ahead Log" in sqlite.org/fileformat2.html.
//
// A crash or a failed commit leaves invalid frames too, even with intact ones behind them. But each frame's checksum
// continues from its predecessor's, and nothing is appended to a commit before its flush has succeeded. So an intact
// commit frame with an intact successor proves that everything before it was once on disk.
#ifndef EXAMPLE_C_BROKER_LOG_CHECK_H
#define EXAMPLE_C_BROKER_LOG_CHECK_H

#include <arpa/inet.h>
#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

typedef enum {
    LOG_WITHOUT_COMMITS,
    LOG_INTACT,
    LOG_TORN,       // its last commits are unreadable, which a crash can cause without losing a confirmed message
    LOG_CORRUPT,    // SQLite would drop commits that were flushed
    LOG_UNREADABLE, // errno has the reason
} log_state;

// The fields are big-endian. A checksum adds up words in the byte order of the machine that wrote the log.
typedef struct {
    uint32_t first, second;
} log_checksum;
typedef struct {
    uint32_t magic, version, page_bytes, checkpoints, salt[2];
    log_checksum checksum;
} log_header;
typedef struct {
    uint32_t page_number, pages_after_commit, salt[2];
    log_checksum checksum;
    unsigned char page[65536];
} log_frame;

static log_checksum extend_checksum(log_checksum sum, const void *bytes, size_t length) {
    for (size_t at = 0; at + 8 <= length; at += 8) {
        uint32_t words[2];
        memcpy(words, (const char *)bytes + at, sizeof words);
        sum.first += words[0] + sum.second;
        sum.second += words[1] + sum.first;
    }
    return sum;
}
static log_checksum decode_checksum(log_checksum stored) { return (log_checksum){ntohl(stored.first), ntohl(stored.second)}; }
static bool matches_checksum(log_checksum sum, log_checksum stored) {
    return sum.first == ntohl(stored.first) && sum.second == ntohl(stored.second);
}

static log_checksum checksum_of_header(const log_header *header) { return extend_checksum((log_checksum){0, 0}, header, 24); }
static bool is_valid_header(const log_header *header) {
    return ntohl(header->magic) >> 1 == 0x377f0682 >> 1 && ntohl(header->page_bytes) <= 65536 &&
           matches_checksum(checksum_of_header(header), header->checksum);
}

// When SQLite reuses the log, a partial write can leave the new checkpoint counter in the old header. That looks like
// corruption, but the first half of the checksum is off by just that difference, and the second half confirms it.
static bool repair_counter(log_header *header) {
    log_header repaired = *header;
    repaired.checkpoints += ntohl(header->checksum.first) - checksum_of_header(header).first;
    if (repaired.checkpoints == header->checkpoints || !is_valid_header(&repaired)) return false;
    *header = repaired;
    return true;
}

static log_state examine_frames(FILE *log, const log_header *header, size_t database_page_bytes) {
    static log_frame frame;
    bool is_valid = is_valid_header(header); // SQLite would apply all frames so far
    bool knows_salt = is_valid, follows_lost_commit = false;
    const size_t page_bytes = is_valid ? ntohl(header->page_bytes) : database_page_bytes;
    uint32_t salt[2] = {header->salt[0], header->salt[1]}; // frames with another one are left from an earlier log
    log_state state = LOG_WITHOUT_COMMITS;
    for (log_checksum previous = header->checksum; fread(&frame, 24 + page_bytes, 1, log) == 1; previous = frame.checksum) {
        const log_checksum sum = extend_checksum(extend_checksum(decode_checksum(previous), &frame, 8), frame.page, page_bytes);
        const bool has_salt = !knows_salt || memcmp(frame.salt, salt, sizeof salt) == 0;
        const bool has_checksum = (has_salt || is_valid) && frame.page_number != 0 && matches_checksum(sum, frame.checksum);
        const bool is_intact = has_salt && has_checksum; // the checksum does not cover the salt
        if (is_intact && follows_lost_commit) return LOG_CORRUPT;
        if (is_intact) memcpy(salt, frame.salt, sizeof salt);
        knows_salt = knows_salt || is_intact;
        is_valid = is_valid && is_intact;
        const bool is_commit = (has_salt || has_checksum) && frame.pages_after_commit != 0;
        if (is_commit) state = is_valid ? LOG_INTACT : LOG_TORN;
        follows_lost_commit = is_commit && is_intact && !is_valid;
    }
    return state;
}

// Stands in for the page size of a log whose header is corrupt. Without a database either, it returns SQLite's default.
static size_t page_bytes_of(int database_fd) {
    uint16_t field = 0;
    if (pread(database_fd, &field, sizeof field, 16) != sizeof field || field == 0) return 4096;
    return ntohs(field) == 1 ? 65536 : ntohs(field);
}

// Call it on one thread, before SQLite's first statement. It changes the log only to repair the counter in its header.
static log_state check_log(const char *log_path, int database_fd) {
    FILE *log = fopen(log_path, "r+b");
    if (log == NULL) return errno == ENOENT ? LOG_WITHOUT_COMMITS : LOG_UNREADABLE;
    log_header header;
    log_state state = LOG_WITHOUT_COMMITS;
    if (fread(&header, sizeof header, 1, log) == 1) {
        const bool is_repaired = repair_counter(&header);
        state = examine_frames(log, &header, page_bytes_of(database_fd));
        if (is_repaired && state != LOG_CORRUPT && pwrite(fileno(log), &header, sizeof header, 0) != sizeof header) state = LOG_UNREADABLE;
    }
    if (ferror(log)) state = LOG_UNREADABLE;
    return fclose(log) == 0 ? state : LOG_UNREADABLE;
}

#endif
