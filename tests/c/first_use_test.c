/* What happens once in the life of a tracker, on many short-lived trackers that several threads reach together. */
#define _POSIX_C_SOURCE 200809L
#include "../check.h"

#include <pthread.h>
#include <queuecore.h>

enum { THREADS = 4, TRACKERS = 2000 };

typedef struct {
    qc_usage *usage;
} Subject;

static Subject subjects[TRACKERS];
static int current;
static void (*action)(Subject *);

/* The first thread that is done with a tracker moves all on to the next one. */
static void *visit_subjects(void *unused) {
    for (int at = 0; at < TRACKERS; at = __atomic_load_n(&current, __ATOMIC_RELAXED)) {
        action(&subjects[at]);
        __atomic_compare_exchange_n(&current, &at, at + 1, 0, __ATOMIC_RELAXED, __ATOMIC_RELAXED);
    }
    return unused;
}

static void race(void (*on_each)(Subject *)) {
    const qc_usage_options options = {.struct_size = sizeof options, .limit_bytes = 1 << 30};
    for (int i = 0; i < TRACKERS; i++) CHECK(qc_usage_create(&options, &subjects[i].usage) == QC_OK);
    current = 0;
    action = on_each;
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++) CHECK(pthread_create(&threads[i], NULL, visit_subjects, NULL) == 0);
    for (int i = 0; i < THREADS; i++) CHECK(pthread_join(threads[i], NULL) == 0);
    for (int i = 0; i < TRACKERS; i++) {
        CHECK(qc_usage_bytes(subjects[i].usage) == 0);
        qc_usage_destroy(subjects[i].usage);
    }
}

static void first_contention(Subject *subject) {
    for (int i = 0; i < 300; i++) {
        CHECK(qc_usage_increase(subject->usage, 1000) == QC_OK);
        CHECK(qc_usage_decrease(subject->usage, 1000) == QC_OK);
    }
}

int main(void) {
    for (int round = 0; round < 50; round++) race(first_contention);
    return 0;
}
