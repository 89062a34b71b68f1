// Tests that the C broker refuses the stores in which it would lose confirmed messages, flags redeliveries after a crash,
// and stops a queue at lost rows until the operator skips them.
// It uses SQLite (sqlite3) through main.c. Each broker runs in a process of its own, because a refusal ends it.
#define main example_main
#include "../main.c" // NOLINT(bugprone-suspicious-include)
#undef main

#include "../../../tests/harness/check.h"

#include <signal.h>
#include <sys/wait.h>

enum { STORED = 20, REFUSED = 1 };
static int is_started[2], may_continue[2];

static pid_t spawn(void (*broker)(const char *), const char *path) {
    const pid_t child = fork();
    CHECK(child >= 0);
    if (child > 0) return child;
    sockets_fd = eventfd(0, EFD_NONBLOCK);
    start(path);
    broker(path);
    _exit(0); // like a crash, this leaves the commits in the log
}
static int status_of(pid_t child) {
    int status = 0;
    CHECK_EQUAL(waitpid(child, &status, 0), child);
    CHECK(WIFEXITED(status));
    return WEXITSTATUS(status);
}

static void only_start(const char *path) { (void)path; }

static void publish_when_told(const char *path) {
    (void)path;
    char byte = 0;
    CHECK_EQUAL(write(is_started[1], &byte, 1), 1);
    CHECK_EQUAL(read(may_continue[0], &byte, 1), 1);
    clients[HUNG].to_publish = STORED;
    while (confirmed < STORED) run_loop_once();
}

static void receive_all_and_a_new_message(const char *path) {
    (void)path;
    clients[HUNG] = (client){.published = STORED, .to_publish = STORED + 1};
    on_subscribe(&queues[HUNG], SIZE_MAX);
    CHECK_EQUAL(queues[HUNG].prefetch, MAX_PREFETCH);
    on_subscribe(&queues[HUNG], 0); // many protocols mean "no limit" by that
    CHECK_EQUAL(queues[HUNG].prefetch, MAX_PREFETCH);
    while (clients[HUNG].sent < STORED + 1) run_loop_once();
    CHECK_EQUAL(redelivered, STORED);
}

static void a_second_broker_is_refused(void) {
    char byte = 0;
    CHECK(pipe(is_started) == 0 && pipe(may_continue) == 0);
    const pid_t first = spawn(publish_when_told, "store");
    CHECK_EQUAL(read(is_started[0], &byte, 1), 1);
    const int by_name = status_of(spawn(only_start, "store")), by_link = status_of(spawn(only_start, "link"));
    CHECK_EQUAL(write(may_continue[1], &byte, 1), 1);
    CHECK_EQUAL(status_of(first), 0);
    CHECK_EQUAL(by_name, REFUSED);
    CHECK_EQUAL(by_link, REFUSED);
}

static void a_log_without_its_database_is_kept(void) {
    CHECK_EQUAL(rename("store", "moved"), 0);
    CHECK_EQUAL(status_of(spawn(only_start, "link")), REFUSED);
    CHECK_EQUAL(status_of(spawn(only_start, "store")), REFUSED);
    CHECK_EQUAL(rename("moved", "store"), 0);
}

static void other_users_cannot_read_the_store(void) {
    const char *files[] = {"store", "store-wal", "store-shm"};
    for (int i = 0; i < 3; ++i) {
        struct stat file;
        CHECK_EQUAL(stat(files[i], &file), 0);
        CHECK_EQUAL(file.st_mode & 0777, 0600);
    }
}

// Queue 0 and the hung queue each lose three rows. Queue 1 is healthy.
enum { FIRST_LOST = 11, LOST = 3 };

static int times_logged(const char *text) {
    FILE *log = fopen("log", "r");
    CHECK(log != NULL);
    int count = 0;
    for (char line[1000]; fgets(line, sizeof line, log) != NULL;) count += strstr(line, text) != NULL;
    CHECK_EQUAL(fclose(log), 0);
    return count;
}
// Failed checks still go to standard error.
static void run_with_log(void) {
    const int log = open("log", O_WRONLY | O_CREAT | O_APPEND, 0600), terminal = dup(STDERR_FILENO);
    CHECK(log >= 0 && terminal >= 0 && dup2(log, STDERR_FILENO) >= 0);
    tick(0); // shortens the waits for a gap, without ending the pause between two warnings
    run_loop_once();
    CHECK(dup2(terminal, STDERR_FILENO) >= 0 && close(log) == 0 && close(terminal) == 0);
}
static void execute_in(const char *path, const char *sql) {
    sqlite3 *other = open_connection(path);
    execute(other, sql);
    close_connection(other);
}
static void check_quota(int messages_of_the_hung_queue) {
    CHECK_EQUAL(qc_usage_bytes(disk_quota), messages_of_the_hung_queue * (int64_t)size_of(MAX_BODY_BYTES));
}

static void stop_two_queues(const char *path) {
    check(qc_usage_increase(memory, MEMORY_LIMIT)); // so that nothing is cached
    clients[0].to_publish = clients[1].to_publish = clients[HUNG].to_publish = STORED;
    while (confirmed < 3 * STORED) run_loop_once();
    check(qc_usage_decrease(memory, MEMORY_LIMIT));
    execute_in(path, "DELETE FROM messages WHERE queue <> 1 AND sequence BETWEEN 11 AND 13;"
                     "UPDATE queues SET size = size + 1000 WHERE queue = 0"); // corruption would bypass the trigger
    on_subscribe(&queues[0], STORED);
    on_subscribe(&queues[HUNG], STORED);
    while (failed_reads < 6) run_with_log();
    on_subscribe(&queues[1], STORED);
    while (clients[1].acknowledged < STORED || deletes.count > 0) run_with_log();

    qc_group_stats stats = {.struct_size = sizeof stats};
    check(qc_group_get_stats(group, &stats));
    const int warnings = times_logged("queue 0 has stopped: the store's reads have left out 3 of the committed messages from 11 to 13");
    CHECK(warnings > 0);
    CHECK_AT_MOST(warnings, 1 + (stats.ticks * TICK_MS / 10000));
    CHECK(times_logged("queue 999 has stopped") > 0);
    CHECK_EQUAL(clients[0].received, FIRST_LOST - 1);
}

static void skip_during_an_outage(const char *path) {
    stop_two_queues(path);
    execute_in(path, "DELETE FROM messages WHERE queue = 999 AND sequence = 1"); // its message is in flight
    sqlite3 *migration = open_connection(path);
    execute(migration, "BEGIN IMMEDIATE");
    CHECK_EQUAL(raise(SIGUSR1), 0);
    while (deletes.failures == 0) run_with_log();
    close_connection(migration);

    clients[0].received = clients[0].sent = clients[0].acknowledged += LOST;
    clients[HUNG].received = clients[HUNG].sent += LOST;
    while (clients[0].acknowledged < STORED || clients[HUNG].sent < STORED || deletes.count > 0) run_with_log();
    CHECK_EQUAL(times_logged("skipped 3 missing message(s) of queue 0\n"), 1);
    CHECK_EQUAL(times_logged("skipped 3 missing message(s) of queue 999\n"), 1);
    CHECK_EQUAL(times_logged("skipped"), 2);
    check_quota(STORED - LOST - 1);

    on_ack(&queues[HUNG], 1);
    while (deletes.count > 0) run_loop_once();
    check_quota(STORED - LOST - 1);
}

static void pass_the_skipped_rows(const char *path) {
    (void)path;
    check_quota(STORED - LOST - 1);
    clients[HUNG] = (client){.received = 1, .sent = 1};
    on_subscribe(&queues[HUNG], FIRST_LOST - 2);
    while (clients[HUNG].sent < FIRST_LOST - 1) run_loop_once();
    clients[HUNG].received = clients[HUNG].sent += LOST;
    on_subscribe(&queues[HUNG], STORED);
    while (clients[HUNG].sent < STORED && failed_reads == 0) run_loop_once();
    CHECK_EQUAL(failed_reads, 0);
}

static void lost_rows_stop_only_their_queues_and_leak_no_quota_once_skipped(void) {
    CHECK_EQUAL(status_of(spawn(skip_during_an_outage, "lossy")), 0);
    CHECK_EQUAL(status_of(spawn(pass_the_skipped_rows, "lossy")), 0);
    CHECK(unlink("lossy") == 0 && unlink("lossy-wal") == 0 && unlink("lossy-shm") == 0 && unlink("log") == 0);
}

// The store "crashed" has one commit per message, all of them only in its log.
enum { FRAME = 24 + 4096, NO_MESSAGES = 100 };
static char crashed_log[1 << 20], crashed_database[1 << 16], damaged_log[1 << 20];
static size_t log_size, database_size, commit_ends[STORED];

static size_t load(const char *path, char *bytes, size_t capacity) {
    const int file = open(path, O_RDONLY);
    CHECK(file >= 0);
    const ssize_t size = read(file, bytes, capacity);
    CHECK(size >= 0 && (size_t)size < capacity && close(file) == 0);
    return size;
}
static void save(const char *path, const char *bytes, size_t size) {
    const int file = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    CHECK(file >= 0 && write(file, bytes, size) == (ssize_t)size && close(file) == 0);
}
static void publish_one_by_one(const char *path) {
    (void)path;
    while (clients[0].to_publish < STORED) {
        for (clients[0].to_publish += 1; (uint64_t)confirmed < clients[0].to_publish;) run_loop_once();
    }
}
static void crash_with_a_log(void) {
    CHECK_EQUAL(status_of(spawn(publish_one_by_one, "crashed")), 0);
    database_size = load("crashed", crashed_database, sizeof crashed_database);
    log_size = load("crashed-wal", crashed_log, sizeof crashed_log);
    for (size_t end = log_size, found = 0; found < STORED; end -= FRAME) {
        if (memcmp(crashed_log + end - FRAME + 4, "\0\0\0", 4) != 0) commit_ends[STORED - ++found] = end;
    }
}

static void exit_with_the_last_message(const char *path) {
    (void)path;
    _exit(NO_MESSAGES + (int)queues[0].last_sequence);
}
// Returns the exit status, and leaves the broker's standard error in "log".
static int restart_crashed(void (*broker)(const char *)) {
    const int log = open("log", O_WRONLY | O_CREAT | O_TRUNC, 0600), terminal = dup(STDERR_FILENO);
    CHECK(log >= 0 && terminal >= 0 && dup2(log, STDERR_FILENO) >= 0);
    const pid_t child = spawn(broker, "crashed");
    CHECK(dup2(terminal, STDERR_FILENO) >= 0 && close(log) == 0 && close(terminal) == 0);
    return status_of(child);
}
// Restores the files of the crash, and then flips one bit of the log, or erases several bytes.
static void damage_log(size_t at, size_t erased_bytes) {
    memcpy(damaged_log, crashed_log, log_size);
    damaged_log[at] ^= 1;
    memset(damaged_log + at, 0, erased_bytes);
    save("crashed", crashed_database, database_size);
    save("crashed-wal", damaged_log, log_size);
}
static void check_refusal(size_t at, size_t erased_bytes) {
    static char after[sizeof damaged_log];
    damage_log(at, erased_bytes);
    CHECK_EQUAL(restart_crashed(exit_with_the_last_message), REFUSED);
    CHECK_EQUAL(times_logged("-wal file is corrupt"), 1);
    CHECK_EQUAL(load("crashed-wal", after, sizeof after), log_size);
    CHECK(memcmp(after, damaged_log, log_size) == 0);
}

static void a_corrupt_log_is_refused_and_kept(void) {
    const size_t frame = commit_ends[9] - FRAME;
    const size_t fields[] = {0, 3, 7, 10, 16, 23, 24, 31, frame + 3, frame + 7, frame + 8, frame + 16, frame + 999, commit_ends[17] + 99};
    for (size_t i = 0; i < sizeof fields / sizeof *fields; ++i) check_refusal(fields[i], 0);
    check_refusal(0, 4096);
    check_refusal(commit_ends[5], (size_t)9 * FRAME);
}

static void publish_to_another_queue(const char *path) {
    (void)path;
    clients[1].to_publish = 1;
    while (confirmed < 1) run_loop_once();
}
static void a_torn_log_does_not_prevent_a_start(void) {
    damage_log(commit_ends[18] + 99, 0);
    CHECK_EQUAL(restart_crashed(publish_to_another_queue), 0);
    CHECK_EQUAL(times_logged("unreadable commit"), 1);
    CHECK_EQUAL(restart_crashed(exit_with_the_last_message), NO_MESSAGES + STORED - 1);
    CHECK_EQUAL(times_logged("-wal"), 0);

    damage_log(log_size - 1, 1);
    CHECK_EQUAL(truncate("crashed-wal", (off_t)log_size - 100), 0); // as after a kill during a commit
    CHECK_EQUAL(restart_crashed(exit_with_the_last_message), NO_MESSAGES + STORED - 1);
    CHECK_EQUAL(times_logged("-wal"), 0);

    damage_log(15, 0); // the checkpoint counter in the header
    CHECK_EQUAL(restart_crashed(exit_with_the_last_message), NO_MESSAGES + STORED);
}

// This is the README's advice.
static void sqlite_recovers_the_commits_before_the_corruption(void) {
    damage_log(commit_ends[9] + 99, 0);
    execute_in("crashed", "PRAGMA integrity_check");
    CHECK_EQUAL(restart_crashed(exit_with_the_last_message), NO_MESSAGES + 10);
}

int main(void) {
    char directory[] = "/tmp/queuecore-group-test-XXXXXX";
    CHECK(mkdtemp(directory) != NULL && chdir(directory) == 0 && symlink("store", "link") == 0);
    umask(0);
    a_second_broker_is_refused();
    other_users_cannot_read_the_store();
    a_log_without_its_database_is_kept();
    CHECK_EQUAL(status_of(spawn(receive_all_and_a_new_message, "link")), 0);
    lost_rows_stop_only_their_queues_and_leak_no_quota_once_skipped();
    crash_with_a_log();
    a_corrupt_log_is_refused_and_kept();
    a_torn_log_does_not_prevent_a_start();
    sqlite_recovers_the_commits_before_the_corruption();
    CHECK(unlink("crashed") == 0 && unlink("crashed-wal") == 0 && unlink("crashed-shm") == 0 && unlink("log") == 0);
    CHECK(unlink("store") == 0 && unlink("store-wal") == 0 && unlink("store-shm") == 0 && unlink("link") == 0);
    return rmdir(directory);
}
