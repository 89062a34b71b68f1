// Tests that the C broker refuses the stores in which it would lose confirmed messages, and flags redeliveries after a crash.
// It uses SQLite (sqlite3) through main.c. Each broker runs in a process of its own, because a refusal ends it.
#define main example_main
#include "../main.c" // NOLINT(bugprone-suspicious-include)
#undef main

#include "../../../tests/harness/check.h"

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
    on_subscribe(&queues[HUNG], STORED + 1);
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

int main(void) {
    char directory[] = "/tmp/queuecore-group-test-XXXXXX";
    CHECK(mkdtemp(directory) != NULL && chdir(directory) == 0 && symlink("store", "link") == 0);
    a_second_broker_is_refused();
    a_log_without_its_database_is_kept();
    CHECK_EQUAL(status_of(spawn(receive_all_and_a_new_message, "link")), 0);
    CHECK(unlink("store") == 0 && unlink("store-wal") == 0 && unlink("store-shm") == 0 && unlink("link") == 0);
    return rmdir(directory);
}
