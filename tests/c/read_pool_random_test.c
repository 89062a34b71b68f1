/* Two event loops share a read pool whose queries fail, hang and return invalid pages, while queues, groups and the pool
 * are destroyed during reads. The model of a queue is its next sequence number.
 *
 * Usage: read_pool_random_test [FIRST_SEED COUNT]. A seed fixes the random choices, but not the threads' timing. */
#define _POSIX_C_SOURCE 200809L
#include "read_pool_support.h"

enum { MAX_WORKERS = 4, QUEUES = 8, MESSAGES = 40, STEPS = 150, MAX_CREDIT = 8 };
enum { FAILS, HANGS, IS_OUT_OF_ORDER, FAULTS };

static long faults[FAULTS], removals_during_reads, groups_ended_during_reads, pools_ended_during_reads, deliveries;

static unsigned below(uint64_t *state, unsigned bound) {
    *state = (*state * 6364136223846793005U) + 1442695040888963407U;
    return (unsigned)(*state >> 33U) % bound;
}

/* The contexts of the pool and the queues are freed as early as the header allows, so that ASan sees a late callback. */
typedef struct {
    uint64_t random[MAX_WORKERS];
    bool is_cancelled[MAX_WORKERS];
    long discarded;
} database;

static int query(void *ctx, const qc_read *read, qc_page *page) {
    database *db = ctx;
    uint64_t *random = &db->random[read->worker];
    const unsigned fault = below(random, 20);
    const bool ignores_full_page = below(random, 2) == 0;
    body row = {read->first, *(const int *)read->key, fault < FAULTS};
    SET(db->is_cancelled[read->worker], false);
    sleep_us(below(random, 200));
    if (fault < FAULTS) ADD(faults[fault], 1);
    if (fault == IS_OUT_OF_ORDER) add_row(page, (body){read->first - 1, row.queue_number, true});
    /* A bad page may be empty, which would make the group skip the range if it arrived. */
    for (unsigned rows = below(random, 12) + (fault < FAULTS ? 0 : 1); rows > 0; --rows, ++row.sequence) {
        if (!add_row(page, row) && !ignores_full_page) break;
    }
    while (fault == HANGS && !GET(db->is_cancelled[read->worker])) sleep_us(200);
    return fault == FAILS ? STORE_CODE : 0;
}
static void discard_in_pool(void *ctx, const qc_message *message) {
    ADD(((database *)ctx)->discarded, 1);
    free_body(message->user);
}
static void cancel(void *ctx, size_t worker) { SET(((database *)ctx)->is_cancelled[worker], true); }

typedef struct {
    qc_queue_id id;
    uint64_t next;
    int number;
    long discarded; /* not atomic, because only the group's thread may discard */
} queue;

static void discard_in_group(void *ctx, const qc_message *message) {
    ((queue *)ctx)->discarded += 1;
    CHECK(!body_at(message->user)->is_from_bad_page);
    free_body(message->user);
}

typedef enum { DRAINS, GROUP_FIRST, POOL_FIRST, ENDINGS } ending;

typedef struct {
    uint64_t random;
    ending end;
    qc_usage *memory;
    qc_read_pool *pool;
    pthread_barrier_t *last_use_of_pool;
    event_loop *loop;
    queue *queues[QUEUES];
} broker;

static void deliver(broker *b, queue *q) {
    qc_group *group = b->loop->group;
    qc_message messages[MAX_CREDIT];
    size_t count = 0;
    const qc_status status = qc_group_pull(group, q->id, 1 + below(&b->random, MAX_CREDIT), messages, &count);
    if (status != QC_ERR_STORE) OK(status);
    for (size_t i = 0; i < count; ++i) {
        const body *received = body_at(messages[i].user);
        CHECK_EQUAL(messages[i].sequence, q->next + i);
        CHECK_EQUAL(received->sequence, q->next + i);
        CHECK_EQUAL(received->queue_number, q->number);
        CHECK(!received->is_from_bad_page);
        OK(qc_group_sent(group, q->id, messages[i].sequence));
        ADD(deliveries, 1);
    }
    const size_t accepted = below(&b->random, 8) == 0 ? count / 2 : count;
    for (size_t i = 0; i < accepted; ++i) {
        uint64_t user = 0;
        OK(qc_group_ack(group, q->id, q->next++, &user));
        if (user != 0) free_body(user);
    }
    for (size_t i = accepted; i < count; ++i) OK(qc_group_requeue(group, q->id, messages[i].sequence));
}

static queue *add_queue(broker *b) {
    queue *q = malloc(sizeof *q);
    CHECK(q != NULL);
    *q = (queue){.next = 1, .number = (int)below(&b->random, 1000000)};
    const qc_queue_options options = {.struct_size = sizeof options, .page_messages = 4 + below(&b->random, 12)};
    OK(qc_group_add_queue(b->loop->group, &(qc_store){sizeof(qc_store), q, fetch_in_pool, discard_in_group}, &options, &q->id, NULL));
    OK(qc_group_set_read_pool(b->loop->group, q->id, b->pool, &q->number, sizeof q->number));
    OK(qc_group_open(b->loop->group, q->id, 1, MESSAGES));
    deliver(b, q);
    return q;
}

static bool is_reading(const broker *b, const queue *q) {
    qc_cursor_stats stats = {.struct_size = sizeof stats};
    OK(qc_group_get_queue_stats(b->loop->group, q->id, &stats));
    return stats.pending_read != 0;
}

static void run_step(broker *b) {
    qc_queue_id id = 0;
    void *q = NULL;
    uint64_t missing = 0;
    OK(qc_group_next_ready(b->loop->group, &id, &q));
    if (id != 0) deliver(b, q);
    else if (!wait_for_wake_up(b->loop, 1)) OK(qc_group_tick(b->loop->group));
    OK(qc_group_get_missing_messages(b->loop->group, &missing));
    CHECK_EQUAL(missing, 0);
}

static void disturb_a_queue(broker *b) {
    queue **q = &b->queues[below(&b->random, QUEUES)];
    const unsigned action = below(&b->random, 40);
    if (action < 4) {
        if (is_reading(b, *q)) ADD(removals_during_reads, 1);
        OK(qc_group_remove_queue(b->loop->group, (*q)->id));
        free(*q);
        *q = add_queue(b);
    } else if (action == 4) {
        OK(qc_group_clear(b->loop->group, (*q)->id));
        (*q)->next = MESSAGES + 1;
    } else if (action == 5) {
        OK(qc_group_consumers_left(b->loop->group, (*q)->id));
        deliver(b, *q);
    }
}

static void *run_broker(void *argument) {
    broker *b = argument;
    b->loop = create_loop(b->memory);
    OK(qc_group_set_max_reads(b->loop->group, below(&b->random, 6)));
    for (int i = 0; i < QUEUES; ++i) b->queues[i] = add_queue(b);
    for (int step = 0; step < STEPS; ++step) {
        run_step(b);
        disturb_a_queue(b);
    }
    pthread_barrier_wait(b->last_use_of_pool);
    for (int step = 0; b->end == POOL_FIRST && step < STEPS / 5; ++step) run_step(b);
    for (int i = 0; b->end == DRAINS && i < QUEUES; ++i) {
        while (b->queues[i]->next <= MESSAGES) run_step(b);
    }
    bool has_read = false;
    for (int i = 0; i < QUEUES; ++i) has_read = has_read || is_reading(b, b->queues[i]);
    if (has_read) ADD(groups_ended_during_reads, 1);
    destroy_loop(b->loop);
    for (int i = 0; i < QUEUES; ++i) free(b->queues[i]);
    return NULL;
}

static void destroy_pool(qc_read_pool *pool, database *db) {
    if (stats_of(pool).running > 0) pools_ended_during_reads += 1;
    qc_read_pool_destroy(pool);
    free(db);
}

static void run_seed(uint64_t seed) {
    uint64_t random = seed;
    const ending end = (ending)(seed % ENDINGS);
    qc_usage *memory = NULL;
    qc_read_pool *pool = NULL;
    database *db = calloc(1, sizeof *db);
    CHECK(db != NULL);
    for (int i = 0; i < MAX_WORKERS; ++i) db->random[i] = below(&random, 1000000);
    OK(qc_usage_create(&(qc_usage_options){.struct_size = sizeof(qc_usage_options), .limit_bytes = 2000U << below(&random, 6)}, &memory));
    const qc_read_callbacks callbacks = {sizeof callbacks, db, query, discard_in_pool, cancel};
    OK(qc_read_pool_create(&callbacks, 1 + below(&random, MAX_WORKERS), (int64_t)5 * MILLISECOND_NS, &pool));

    pthread_barrier_t last_use_of_pool;
    pthread_t threads[2];
    broker brokers[2];
    CHECK_EQUAL(pthread_barrier_init(&last_use_of_pool, NULL, 3), 0);
    for (int i = 0; i < 2; ++i) {
        brokers[i] = (broker){below(&random, 1000000), end, memory, pool, &last_use_of_pool, NULL, {NULL}};
        CHECK_EQUAL(pthread_create(&threads[i], NULL, run_broker, &brokers[i]), 0);
    }
    pthread_barrier_wait(&last_use_of_pool);
    if (end == POOL_FIRST) destroy_pool(pool, db);
    for (int i = 0; i < 2; ++i) CHECK_EQUAL(pthread_join(threads[i], NULL), 0);
    if (end != POOL_FIRST) destroy_pool(pool, db);
    pthread_barrier_destroy(&last_use_of_pool);
    CHECK_EQUAL(live_bodies, 0);
    CHECK_EQUAL(qc_usage_bytes(memory), 0);
    qc_usage_destroy(memory);
}

static bool has_covered_every_path(void) {
    return faults[FAILS] > 0 && faults[HANGS] > 0 && faults[IS_OUT_OF_ORDER] > 0 && removals_during_reads > 0 &&
           groups_ended_during_reads > 0 && pools_ended_during_reads > 0 && deliveries > 0;
}

int main(int argc, char **argv) {
    const uint64_t first = argc == 3 ? strtoull(argv[1], NULL, 10) : 0;
    const uint64_t count = argc == 3 ? strtoull(argv[2], NULL, 10) : 24;
    /* Which paths a seed reaches depends on timing, so a short run may need further seeds. */
    for (uint64_t seed = first; seed < first + count || !has_covered_every_path(); ++seed) {
        CHECK_AT_MOST(seed, first + count + 200);
        fprintf(stderr, "seed %llu\n", (unsigned long long)seed);
        alarm(60);
        run_seed(seed);
    }
    printf("%ld deliveries; %ld failed, %ld hung and %ld invalid queries; %ld queues, %ld groups and %ld pools ended during reads\n",
           deliveries, faults[FAILS], faults[HANGS], faults[IS_OUT_OF_ORDER], removals_during_reads, groups_ended_during_reads,
           pools_ended_during_reads);
    return 0;
}
