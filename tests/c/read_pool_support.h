/* What the tests of the C read pool share: counted bodies, and a group whose wake-up callback writes to an eventfd. */
#ifndef READ_POOL_SUPPORT_H
#define READ_POOL_SUPPORT_H

#include "../harness/check.h"
#include <queuecore.h>

#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#define OK(call) CHECK_EQUAL(call, QC_OK)
/* Relaxed, so that these do not hide a missing synchronization in the library from ThreadSanitizer. */
#define ADD(counter, amount) __atomic_add_fetch(&(counter), amount, __ATOMIC_RELAXED)
#define GET(counter) __atomic_load_n(&(counter), __ATOMIC_RELAXED)
#define SET(counter, value) __atomic_store_n(&(counter), value, __ATOMIC_RELAXED)

enum { MILLISECOND_NS = 1000000, BODY_BYTES = 100, STORE_CODE = 42 };

typedef struct {
    uint64_t sequence;
    int queue_number;
    bool is_from_bad_page;
} body;

static long live_bodies;

static inline body *body_at(uint64_t user) { return (body *)(uintptr_t)user; }

static inline int add_row(qc_page *page, body row) {
    body *copy = malloc(sizeof *copy);
    CHECK(copy != NULL);
    *copy = row;
    ADD(live_bodies, 1);
    return qc_page_add(page, &(qc_message){.sequence = row.sequence, .user = (uintptr_t)copy, .size_bytes = BODY_BYTES});
}

static inline void free_body(uint64_t user) {
    free(body_at(user));
    CHECK(ADD(live_bodies, -1) >= 0);
}

static inline int fetch_in_pool(void *ctx, uint64_t first, uint64_t last, size_t max_messages, uint64_t max_bytes, qc_message *out,
                                size_t *count) {
    (void)ctx, (void)first, (void)last, (void)max_messages, (void)max_bytes, (void)out;
    *count = 0;
    return QC_FETCH_IN_POOL;
}

static inline void sleep_us(long microseconds) { nanosleep(&(struct timespec){.tv_nsec = microseconds * 1000}, NULL); }

static inline qc_read_pool_stats stats_of(const qc_read_pool *pool) {
    qc_read_pool_stats stats = {.struct_size = sizeof stats};
    OK(qc_read_pool_get_stats(pool, &stats));
    return stats;
}

typedef struct {
    qc_group *group;
    int wake_fd;
} event_loop;

static inline void wake(void *loop) { CHECK_EQUAL(eventfd_write(((event_loop *)loop)->wake_fd, 1), 0); }

static inline event_loop *create_loop(qc_usage *memory) {
    event_loop *loop = malloc(sizeof *loop);
    CHECK(loop != NULL);
    loop->wake_fd = eventfd(0, EFD_NONBLOCK);
    OK(qc_group_create(memory, NULL, &loop->group));
    OK(qc_group_set_reclaim_percent(loop->group, 50));
    OK(qc_group_on_signal(loop->group, wake, loop));
    return loop;
}

static inline void destroy_loop(event_loop *loop) {
    qc_group_destroy(loop->group);
    close(loop->wake_fd);
    free(loop);
}

static inline bool wait_for_wake_up(const event_loop *loop, int timeout_ms) {
    eventfd_t count = 0;
    poll(&(struct pollfd){.fd = loop->wake_fd, .events = POLLIN}, 1, timeout_ms);
    return eventfd_read(loop->wake_fd, &count) == 0;
}

#endif
