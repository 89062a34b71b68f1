/* Tests the guarantees that the header gives for qc_usage. */
#define _GNU_SOURCE
#include "../harness/check.h"
#include <pthread.h>
#include <queuecore.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static qc_usage *create(uint64_t limit, qc_usage *parent) {
    qc_usage_options options = {0};
    qc_usage *usage;
    options.struct_size = sizeof options;
    options.limit_bytes = limit;
    options.parent = parent;
    CHECK(qc_usage_create(&options, &usage) == QC_OK);
    return usage;
}

static void counting(void) {
    qc_usage *parent = create(1000, NULL), *child = create(0, parent);
    CHECK(qc_usage_increase(child, 400) == QC_OK && qc_usage_increase(parent, 100) == QC_OK);
    CHECK(qc_usage_bytes(child) == 400 && qc_usage_bytes(parent) == 500);
    CHECK(qc_usage_percent(child) == 0 && qc_usage_percent(parent) == 50);
    CHECK(qc_usage_try_reserve(child, 501) == QC_ERR_FULL && qc_usage_bytes(child) == 400);
    CHECK(qc_usage_try_reserve(child, 500) == QC_OK);
    CHECK(qc_usage_is_full(child) && qc_usage_is_full(parent));
    CHECK(qc_usage_increase(child, 500) == QC_OK && qc_usage_percent(parent) == 150);
    CHECK(qc_usage_set_bytes(child, 0) == QC_OK && qc_usage_bytes(parent) == 100);
    CHECK(qc_usage_increase(child, 7) == QC_OK);
    CHECK(qc_usage_increase(child, UINT64_MAX) == QC_ERR_INVALID);
    CHECK(strstr(qc_last_error(), "bytes is 18446744073709551615") != NULL);
    /* Trackers may be destroyed in any order, and a destroyed child's remaining bytes are subtracted from its
     * parent. */
    qc_usage *other = create(0, parent);
    qc_usage_destroy(parent);
    CHECK(qc_usage_try_reserve(other, 894) == QC_ERR_FULL);
    qc_usage_destroy(child);
    CHECK(qc_usage_try_reserve(other, 894) == QC_OK);
    qc_usage_destroy(other);
}

static void misuse(void) {
    qc_usage *usage;
    CHECK(qc_usage_create(NULL, NULL) == QC_ERR_MISUSE);
    CHECK(qc_usage_increase(NULL, 1) == QC_ERR_MISUSE);
    CHECK(qc_usage_bytes(NULL) == 0);
    qc_usage_destroy(NULL);
    CHECK(qc_usage_create(NULL, &usage) == QC_OK);
    CHECK(qc_usage_increase(usage, (uint64_t)1 << 50) == QC_OK && !qc_usage_is_full(usage));
    CHECK(qc_usage_reserve_async(usage, 1, NULL, NULL, NULL) == QC_ERR_MISUSE);
    CHECK(qc_usage_set_percent_step(usage, 101) == QC_ERR_INVALID);
    CHECK(qc_usage_set_window_shrinking(usage, QC_SHRINK_NEVER) == QC_OK);
    CHECK(qc_usage_set_window_shrinking(usage, -1) == QC_ERR_INVALID);
    CHECK(qc_usage_set_window_shrinking(usage, 3) == QC_ERR_INVALID);
    CHECK(strstr(qc_last_error(), "mode is 3") != NULL);
    CHECK(qc_usage_set_window_shrinking(NULL, QC_SHRINK_NEVER) == QC_ERR_MISUSE);
    CHECK(qc_usage_cancel(usage, 12345) == QC_ERR_NOT_FOUND);
    qc_usage_destroy(usage);
}

static void *reserve_600(void *usage) {
    return (void *)(intptr_t)qc_usage_reserve(usage, 600, QC_WAIT_FOREVER);
}

static uint64_t waiting(qc_usage *usage) {
    qc_usage_stats stats = {0};
    stats.struct_size = sizeof stats;
    CHECK(qc_usage_get_stats(usage, &stats) == QC_OK);
    return stats.waiting;
}

static void a_passed_deadline_does_not_wait_forever(void) {
    const int64_t remaining[] = {0, -2, -5000000, INT64_MIN};
    qc_usage *usage = create(100, NULL);
    CHECK_EQUAL(qc_usage_admit(usage, 100, -2), QC_OK);
    for (size_t i = 0; i < sizeof remaining / sizeof *remaining; i++) {
        CHECK_EQUAL(qc_usage_admit(usage, 10, remaining[i]), QC_ERR_TIMEOUT);
        CHECK_EQUAL(qc_usage_reserve(usage, 10, remaining[i]), QC_ERR_TIMEOUT);
        CHECK_EQUAL(qc_usage_wait_for_space(usage, remaining[i]), QC_ERR_TIMEOUT);
    }
    CHECK_EQUAL(qc_usage_bytes(usage), 100);
    qc_usage_destroy(usage);
}

static void waits(void) {
    qc_usage *parent = create(1000, NULL), *child = create(1000, parent);
    pthread_t thread;
    void *result;
    CHECK(qc_usage_increase(parent, 500) == QC_OK);
    CHECK(qc_usage_reserve(child, 600, 1000) == QC_ERR_TIMEOUT);
    CHECK(qc_usage_reserve(child, 1001, QC_WAIT_FOREVER) == QC_ERR_FULL);
    CHECK(qc_usage_wait_for_space(child, 0) == QC_OK);
    CHECK(waiting(parent) == 0);

    pthread_create(&thread, NULL, reserve_600, child);
    while (waiting(parent) == 0) usleep(100);
    CHECK(qc_usage_decrease(parent, 500) == QC_OK);
    pthread_join(thread, &result);
    CHECK((intptr_t)result == QC_OK && qc_usage_bytes(parent) == 600);

    pthread_create(&thread, NULL, reserve_600, child);
    while (waiting(parent) == 0) usleep(100);
    CHECK(qc_usage_stop(parent) == QC_OK);
    pthread_join(thread, &result);
    CHECK((intptr_t)result == QC_ERR_STOPPED);
    CHECK(qc_usage_reserve(child, 600, QC_WAIT_FOREVER) == QC_ERR_STOPPED);
    CHECK(qc_usage_start(parent) == QC_OK);
    CHECK(qc_usage_reserve(child, 600, 0) == QC_ERR_TIMEOUT);
    qc_usage_destroy(child);
    qc_usage_destroy(parent);
}

struct calls {
    int count;
    qc_status status;
};

static void notify(void *ctx, qc_status status) {
    struct calls *calls = ctx;
    calls->count++;
    calls->status = status;
}

static void requests(void) {
    qc_usage *usage = create(1000, NULL);
    struct calls first = {0, QC_OK}, second = {0, QC_OK}, third = {0, QC_OK};
    uint64_t ticket;
    CHECK(qc_usage_reserve_async(usage, 900, notify, &first, &ticket) == QC_OK);
    CHECK(first.count == 1 && first.status == QC_OK && ticket == 0 && qc_usage_bytes(usage) == 900);

    CHECK(qc_usage_reserve_async(usage, 300, notify, &second, &ticket) == QC_OK && second.count == 0);
    CHECK(qc_usage_notify_below(usage, 50, notify, &third, NULL) == QC_OK && third.count == 0);
    CHECK(qc_usage_decrease(usage, 200) == QC_OK);
    CHECK(second.count == 1 && second.status == QC_OK && qc_usage_bytes(usage) == 1000);
    CHECK(qc_usage_cancel(usage, ticket) == QC_ERR_NOT_FOUND && third.count == 0);
    CHECK(qc_usage_decrease(usage, 501) == QC_OK && third.count == 1);

    CHECK(qc_usage_reserve_async(usage, 600, notify, &first, &ticket) == QC_OK);
    CHECK(qc_usage_cancel(usage, ticket) == QC_OK && first.count == 1);
    CHECK(qc_usage_reserve_async(usage, 600, notify, &first, &ticket) == QC_OK);
    CHECK(qc_usage_set_limit(usage, 550) == QC_OK && first.count == 2 && first.status == QC_ERR_FULL);
    CHECK(qc_usage_reserve_async(usage, 500, notify, &second, NULL) == QC_OK);
    qc_usage_destroy(usage);
    CHECK(second.count == 2 && second.status == QC_ERR_STOPPED);
}

struct listener {
    qc_usage *usage;
    int percent, calls;
};

static void release(void *ctx, int32_t old_percent, int32_t new_percent) {
    struct listener *listener = ctx;
    CHECK(old_percent == listener->percent);
    listener->percent = new_percent;
    listener->calls++;
    if (new_percent == 100) CHECK(qc_usage_decrease(listener->usage, 50) == QC_OK);
}

static void destroy(void *ctx, int32_t old_percent, int32_t new_percent) {
    (void)old_percent, (void)new_percent;
    qc_usage_destroy(ctx);
}

static void listeners(void) {
    qc_usage *usage = create(100, NULL);
    struct listener listener = {usage, 0, 0};
    CHECK(qc_usage_listen(usage, release, &listener) == QC_OK);
    CHECK(qc_usage_increase(usage, 100) == QC_OK);
    CHECK(listener.calls == 2 && listener.percent == 50 && qc_usage_percent(usage) == 50);
    CHECK(qc_usage_set_percent_step(usage, 20) == QC_OK && listener.percent == 40);
    CHECK(qc_usage_listen(usage, NULL, NULL) == QC_OK);
    CHECK(qc_usage_increase(usage, 50) == QC_OK && listener.calls == 3);
    /* A callback may destroy its own tracker. */
    CHECK(qc_usage_listen(usage, destroy, usage) == QC_OK);
    CHECK(qc_usage_decrease(usage, 100) == QC_OK);
}

/* A tracker keeps working in a forked process. */
static void forked(void) {
    qc_usage *usage = create(1 << 30, NULL);
    int i, status;
    for (i = 0; i < 1000; i++) CHECK(qc_usage_increase(usage, 1000) == QC_OK);
    pid_t child = fork();
    CHECK(child >= 0);
    for (i = 0; i < 1000; i++) CHECK(qc_usage_decrease(usage, 1000) == QC_OK);
    CHECK(qc_usage_bytes(usage) == 0);
    CHECK(qc_usage_try_reserve(usage, 1 << 30) == QC_OK && qc_usage_is_full(usage));
    if (child == 0) _exit(0);
    CHECK(waitpid(child, &status, 0) == child && status == 0);
    qc_usage_destroy(usage);
}

int main(void) {
    counting();
    misuse();
    a_passed_deadline_does_not_wait_forever();
    waits();
    requests();
    listeners();
    forked();
    return 0;
}
