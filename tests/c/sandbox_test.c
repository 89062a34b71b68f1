// A broker that allows only the documented system calls once it has created a tracker must survive everything that
// trackers do later.
#define _GNU_SOURCE
#include "../harness/played_cpus.h"

#include <linux/filter.h>
#include <linux/membarrier.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <queuecore.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>

enum { LIMIT = 1 << 30, SHARD_ALIGNMENT = 128, CHANGES_TO_OWN = 10'000 };

// The list in docs/reference.md, without the calls for the first tracker, hash seeds and read pools.
static const int allowed_calls[] = {
    // Memory, including the calls of malloc
    SYS_brk, SYS_mremap, SYS_mmap, SYS_mprotect, SYS_munmap, SYS_madvise, SYS_mlock2, SYS_munlock,
    // Locks and waits
    SYS_futex, SYS_sched_yield,
#ifndef __GLIBC__
    SYS_rt_sigprocmask,
#endif
    // The time and the current CPU
    SYS_clock_gettime, SYS_getcpu,
    // Taking a count back from its owner
    SYS_membarrier,
    // Not for the library, but for this test and AddressSanitizer
    SYS_write, SYS_writev, SYS_exit_group, SYS_sigaltstack};
enum { ALLOWED_CALLS = sizeof allowed_calls / sizeof *allowed_calls, NO_CALL = -1 };

static bool has_shards;
static _Thread_local bool stays_on_one_cpu;

// The thread seems to move all the time, which a tracker takes for contention.
static int restless_cpu(void) {
    static unsigned calls;
    return stays_on_one_cpu ? 0 : (int)(calls++ % 7);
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

// From now on, this process dies of SIGSYS if it makes the call `except`, or one that is not in the list. Returns false
// without seccomp, as under QEMU.
static bool allow_only_listed_calls(int except) {
    struct sock_filter rules[2 * ALLOWED_CALLS + 2] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr))};
    unsigned short count = 1;
    for (int i = 0; i < ALLOWED_CALLS; i++) {
        if (allowed_calls[i] == except) continue;
        rules[count++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, allowed_calls[i], 0, 1);
        rules[count++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
    }
    rules[count++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS);
    const struct sock_fprog filter = {count, rules};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

static void* become_owner(void* tracker) {
    stays_on_one_cpu = true;
    for (int i = 0; i < CHANGES_TO_OWN; i++) CHECK_EQUAL(qc_usage_increase(tracker, 1), QC_OK);
    return NULL;
}

static qc_usage* create_with_another_owner(void) {
    qc_usage* tracker = create(NULL);
    pthread_t owner;
    CHECK_EQUAL(pthread_create(&owner, NULL, become_owner, tracker), 0);
    CHECK_EQUAL(pthread_join(owner, NULL), 0);
    return tracker;
}

// Shows that the tracker has an owner, and so that the next test makes the call.
static void a_take_over_needs_membarrier(qc_usage* tracker) {
    const long commands = syscall(SYS_membarrier, MEMBARRIER_CMD_QUERY, 0, 0);
    if (commands < 0 || !(commands & MEMBARRIER_CMD_PRIVATE_EXPEDITED)) return;
    const pid_t child = fork();
    if (child == 0) {
        CHECK_EQUAL(prctl(PR_SET_DUMPABLE, 0), 0);
        if (!allow_only_listed_calls(SYS_membarrier)) _exit(0);
        CHECK_EQUAL(qc_usage_increase(tracker, 1), QC_OK);
        _exit(1);
    }
    int status = -1;
    CHECK_EQUAL(waitpid(child, &status, 0), child);
    if (status != 0) CHECK_EQUAL(WTERMSIG(status), SIGSYS);
}

static void a_take_over_does_not_kill_a_sandboxed_broker(qc_usage* tracker) {
    CHECK_EQUAL(qc_usage_increase(tracker, 1), QC_OK);
    CHECK_EQUAL(qc_usage_bytes(tracker), CHANGES_TO_OWN + 1);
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
    qc_usage* owned = create_with_another_owner();
    a_take_over_needs_membarrier(owned);
    if (!allow_only_listed_calls(NO_CALL)) {
        perror("skipped, because seccomp is unavailable");
        qc_usage_destroy(owned);
        qc_usage_destroy(broker);
        return 0;
    }
    a_take_over_does_not_kill_a_sandboxed_broker(owned);
    contention_does_not_kill_a_sandboxed_broker(broker);
    qc_usage* queue = create(broker);
    contention_does_not_kill_a_sandboxed_broker(queue);
    waiting_does_not_kill_a_sandboxed_broker(queue);
    qc_usage_destroy(queue);
    qc_usage_destroy(owned);
    qc_usage_destroy(broker);
    _exit(0); // LeakSanitizer would open files
}
