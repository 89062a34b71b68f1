// A broker that forbids opening files once it has created a tracker must survive everything that trackers do later.
#define _GNU_SOURCE
#include "../harness/played_cpus.h"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <queuecore.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

enum { LIMIT = 1 << 30, SHARD_ALIGNMENT = 128 };

static bool has_shards;

// The thread seems to move all the time, which a tracker takes for contention.
static int restless_cpu(void) {
    static unsigned calls;
    return (int)(calls++ % 7);
}

static void* allocate(void*, size_t size, size_t align) {
    has_shards |= align == SHARD_ALIGNMENT;
    return aligned_alloc(align, size);
}

static void release(void*, void* block, size_t, size_t) { free(block); }

static qc_usage* create(qc_usage* parent) {
    const qc_usage_options options = {
        .struct_size = sizeof options, .parent = parent, .limit_bytes = LIMIT, .allocator = {allocate, release, NULL}};
    qc_usage* tracker = NULL;
    CHECK_EQUAL(qc_usage_create(&options, &tracker), QC_OK);
    return tracker;
}

// From now on, this process dies of SIGSYS if it opens a file. Returns false without seccomp, as under QEMU.
static bool forbid_opening_files(void) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_openat, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

static void contention_does_not_kill_a_sandboxed_broker(qc_usage* tracker) {
    has_shards = false;
    for (int i = 0; i < 100'000; i++) {
        CHECK_EQUAL(qc_usage_increase(tracker, 1000), QC_OK);
        CHECK_EQUAL(qc_usage_decrease(tracker, 1000), QC_OK);
    }
    CHECK(has_shards || CACHES_CPU_NUMBER);
}

static void waiting_does_not_kill_a_sandboxed_broker(qc_usage* tracker) {
    CHECK_EQUAL(qc_usage_increase(tracker, LIMIT), QC_OK);
    CHECK_EQUAL(qc_usage_reserve(tracker, 1, 1'000'000), QC_ERR_TIMEOUT);
    CHECK_EQUAL(qc_usage_tick(tracker), QC_OK);
}

int main(int, char** arguments) {
    play_cpus(arguments, restless_cpu);
    qc_usage* broker = create(NULL);
    if (!forbid_opening_files()) {
        perror("skipped, because seccomp is unavailable");
        qc_usage_destroy(broker);
        return 0;
    }
    contention_does_not_kill_a_sandboxed_broker(broker);
    qc_usage* queue = create(broker);
    contention_does_not_kill_a_sandboxed_broker(queue);
    waiting_does_not_kill_a_sandboxed_broker(queue);
    qc_usage_destroy(queue);
    qc_usage_destroy(broker);
    _exit(0); // LeakSanitizer would open files
}
