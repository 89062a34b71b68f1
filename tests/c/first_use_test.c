/* Tests a tracker's one-time transitions, by racing several threads on many short-lived trackers. */
#define _GNU_SOURCE
#include "../harness/played_cpus.h"

#include <pthread.h>
#include <queuecore.h>

enum { THREADS = 4, TRACKERS = 500, LIMIT = 1 << 30, SHARD_ALIGNMENT = 128 };

typedef struct {
    qc_usage *usage, *child;
    int shard_blocks, percent, is_child_taken;
} Subject;

static Subject subjects[TRACKERS];
static int current, blocks, unanswered;
static void (*action)(Subject *);

static int add(int *number, int change) { return __atomic_fetch_add(number, change, __ATOMIC_SEQ_CST); }

/* Makes each thread appear to migrate constantly, which causes contention even on a machine with one free CPU. */
static int restless_cpu(void) {
    static __thread unsigned calls;
    return (int)(calls++ % 7);
}

static void *allocate(void *subject, size_t size, size_t align) {
    add(&blocks, 1);
    if (align == SHARD_ALIGNMENT) {
        add(&((Subject *)subject)->shard_blocks, 1);
        usleep(1); /* Gives other threads time to reach the same point. */
    }
    return aligned_alloc(align, size);
}

static void release(void *subject, void *block, size_t size, size_t align) {
    add(&blocks, -1);
    if (align == SHARD_ALIGNMENT) add(&((Subject *)subject)->shard_blocks, -1);
    explicit_bzero(block, size);
    free(block);
}

/* The first thread to finish with a tracker advances all threads to the next one. */
static void *visit_subjects(void *unused) {
    for (int at = 0; at < TRACKERS; at = __atomic_load_n(&current, __ATOMIC_RELAXED)) {
        action(&subjects[at]);
        __atomic_compare_exchange_n(&current, &at, at + 1, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED);
    }
    return unused;
}

/* Returns how many trackers got shards. */
static int race(void (*on_each)(Subject *)) {
    for (Subject *subject = subjects; subject < subjects + TRACKERS; subject++) {
        *subject = (Subject){0};
        qc_usage_options options = {.struct_size = sizeof options, .limit_bytes = LIMIT, .allocator = {allocate, release, subject}};
        CHECK(qc_usage_create(&options, &subject->usage) == QC_OK);
        options.parent = subject->usage;
        CHECK(qc_usage_create(&options, &subject->child) == QC_OK);
    }
    current = 0;
    action = on_each;
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++) CHECK(pthread_create(&threads[i], NULL, visit_subjects, NULL) == 0);
    for (int i = 0; i < THREADS; i++) CHECK(pthread_join(threads[i], NULL) == 0);
    CHECK(unanswered == 0);
    int sharded = 0;
    for (Subject *subject = subjects; subject < subjects + TRACKERS; subject++) {
        CHECK(qc_usage_bytes(subject->usage) == 0 && subject->percent == 0 && subject->shard_blocks <= 1);
        sharded += subject->shard_blocks;
        qc_usage_destroy(subject->usage);
        if (!subject->is_child_taken) qc_usage_destroy(subject->child);
    }
    CHECK(blocks == 0);
    return sharded;
}

static void first_contention(Subject *subject) {
    for (int i = 0; i < 1000; i++) {
        CHECK(qc_usage_increase(subject->usage, 1000) == QC_OK);
        CHECK(qc_usage_decrease(subject->usage, 1000) == QC_OK);
    }
}

static void give_back(void *usage, qc_status status) {
    CHECK(status == QC_OK && qc_usage_decrease(usage, LIMIT) == QC_OK);
    add(&unanswered, -1);
}

static void first_waiter(Subject *subject) {
    CHECK(qc_usage_reserve(subject->child, LIMIT, QC_WAIT_FOREVER) == QC_OK);
    add(&unanswered, 1);
    CHECK(qc_usage_reserve_async(subject->usage, LIMIT, give_back, subject->usage, NULL) == QC_OK);
    CHECK(qc_usage_decrease(subject->child, LIMIT) == QC_OK);
}

static void note_percent(void *subject, int32_t old_percent, int32_t new_percent) {
    CHECK(old_percent != new_percent);
    ((Subject *)subject)->percent = new_percent;
}

static void first_listener(Subject *subject) {
    CHECK(qc_usage_increase(subject->usage, LIMIT / 8) == QC_OK);
    CHECK(qc_usage_listen(subject->usage, note_percent, subject) == QC_OK);
    CHECK(qc_usage_decrease(subject->usage, LIMIT / 8) == QC_OK);
}

static void destroy_child(void *subject, qc_status status) {
    CHECK(status == QC_OK);
    qc_usage_destroy(((Subject *)subject)->child);
    add(&unanswered, -1);
}

/* Whichever thread frees the parent runs the callback. Destroying the child subtracts its bytes from the parent. */
static void destroy_from_callback(Subject *subject) {
    CHECK(qc_usage_increase(subject->usage, LIMIT) == QC_OK);
    if (add(&subject->is_child_taken, 1) == 0) {
        add(&unanswered, 1);
        CHECK(qc_usage_reserve_async(subject->child, 1000, destroy_child, subject, NULL) == QC_OK);
    }
    CHECK(qc_usage_decrease(subject->usage, LIMIT) == QC_OK);
}

int main(int count, char **arguments) {
    (void)count;
    play_cpus(arguments, restless_cpu);
    for (int round = 0; round < 20; round++) {
        const int sharded = race(first_contention);
        CHECK(sharded > TRACKERS / 2 || CACHES_CPU_NUMBER);
        race(first_waiter);
        race(first_listener);
        race(destroy_from_callback);
    }
    return 0;
}
