// cpu_lookups WORKLOAD LEVELS: makes tracker calls in a tree of that depth, and prints their number. It lets
// aarch64.sh count the system calls that find the current CPU.
//
// The emulator has no control over which host CPU runs a thread, so sched_getcpu() makes the real system call, but
// returns a simulated number.
#define _GNU_SOURCE // NOLINT(bugprone-reserved-identifier)
#include "../harness/check.h"

#include <pthread.h>
#include <queuecore.h>
#include <sched.h>
#include <semaphore.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { ROUNDS = 50000, LIMIT = 1 << 30, SHARD_ALIGNMENT = 128 };

static __thread int cpu;
static qc_usage *root, *leaf;
static int sharded_levels, levels;
static long operations;
static sem_t turns[2];

int sched_getcpu(void) {
    unsigned real_cpu = 0;
    CHECK_EQUAL(syscall(SYS_getcpu, &real_cpu, NULL, NULL), 0);
    return cpu;
}

static void* allocate(void* context, size_t size, size_t align) {
    (void)context;
    sharded_levels += align == SHARD_ALIGNMENT;
    return aligned_alloc(align, size);
}

static void release(void* context, void* block, size_t size, size_t align) {
    (void)context, (void)size, (void)align;
    free(block);
}

static void expect(qc_status status, qc_status expected) {
    CHECK_EQUAL(status, expected);
    operations += 1;
}

// Two threads count in turn until each level has shards. They start on one CPU, so the library has to notice a move.
static void* contend(void* own_turn) {
    const int index = (int)((sem_t*)own_turn - turns);
    for (int round = 0, is_done = 0; !is_done; ++round) {
        sem_wait(&turns[index]);
        CHECK_AT_MOST(round, ROUNDS);
        cpu = round < 100 ? 0 : index;
        expect(qc_usage_try_reserve(leaf, 100), QC_OK);
        is_done = sharded_levels == levels;
        sem_post(&turns[1 - index]);
    }
    return NULL;
}

static void make_contended(void) {
    pthread_t other;
    CHECK(sem_init(&turns[0], 0, 1) == 0 && sem_init(&turns[1], 0, 0) == 0);
    CHECK_EQUAL(pthread_create(&other, NULL, contend, &turns[1]), 0);
    contend(&turns[0]);
    CHECK_EQUAL(pthread_join(other, NULL), 0);
}

int main(int count, char** arguments) {
    CHECK_EQUAL(count, 3);
    const char* workload = arguments[1];
    levels = (int)strtol(arguments[2], NULL, 10);
    for (int level = 0; level < levels; ++level) {
        const qc_usage_options options = {sizeof options, .parent = leaf, .limit_bytes = LIMIT, .allocator = {allocate, release, NULL}};
        CHECK_EQUAL(qc_usage_create(&options, &leaf), QC_OK);
        if (level == 0) root = leaf;
    }
    if (strcmp(workload, "contended") == 0) make_contended();
    if (strcmp(workload, "refused") == 0) expect(qc_usage_increase(root, LIMIT), QC_OK);
    for (int round = 0; round < ROUNDS; ++round) {
        if (strcmp(workload, "refused") == 0) {
            expect(qc_usage_try_reserve(leaf, 1000), QC_ERR_FULL);
            continue;
        }
        if (strcmp(workload, "reserve") == 0) expect(qc_usage_try_reserve(leaf, 1000), QC_OK);
        else if (strcmp(workload, "admit") == 0) expect(qc_usage_try_admit(leaf, 1000), QC_OK);
        else expect(qc_usage_increase(leaf, 1000), QC_OK);
        // Reservations stay, so that the cheaper releases do not dilute their system calls.
        if (strcmp(workload, "contended") == 0) expect(qc_usage_decrease(leaf, 1000), QC_OK);
    }
    printf("%ld\n", operations);
    return 0;
}
