/* The restart of run.sh, through the C read pool. Its only worker finishes a query when the loop allows it to. */
#include "../harness/check.h"
#include <queuecore.h>

#include <inttypes.h>
#include <sched.h>
#include <stdatomic.h>

#define OK(call) CHECK_EQUAL(call, QC_OK)

enum { CREDIT = 20 };

typedef struct {
    qc_queue_id queue;
    uint64_t sequence;
} delivery;

static qc_read_pool *pool;
static qc_group *group, *other_group;
static delivery *in_flight;
static size_t in_flight_count;
/* The numbers of queries. */
static uint64_t submitted;
static _Atomic uint64_t started, allowed;

static int fetch(void *ctx, uint64_t first, uint64_t last, size_t max_messages, uint64_t max_bytes, qc_message *out, size_t *count) {
    (void)ctx, (void)first, (void)last, (void)max_messages, (void)max_bytes, (void)out;
    *count = 0;
    ++submitted;
    return QC_FETCH_IN_POOL;
}

static int query(void *ctx, const qc_read *read, qc_page *page) {
    (void)ctx;
    for (const uint64_t number = ++started; allowed < number;) sched_yield();
    for (qc_message row = {.sequence = read->first, .user = 1, .size_bytes = 1024}; qc_page_add(page, &row) != 0;) ++row.sequence;
    return 0;
}

static void discard(void *ctx, const qc_message *message) { (void)ctx, (void)message; }

static qc_queue_id add_backlog(qc_group *owner, uint64_t messages) {
    qc_queue_id queue = 0;
    OK(qc_group_add_queue(owner, &(qc_store){.struct_size = sizeof(qc_store), .fetch = fetch}, nullptr, &queue, nullptr));
    OK(qc_group_set_read_pool(owner, queue, pool, nullptr, 0));
    OK(qc_group_open_counted(owner, queue, 1, messages, messages));
    return queue;
}

static void pull(qc_group *owner, qc_queue_id queue) {
    qc_message messages[CREDIT];
    size_t count = 0;
    OK(qc_group_pull(owner, queue, CREDIT, messages, &count));
    for (size_t i = 0; i < count; ++i) in_flight[in_flight_count++] = (delivery){queue, messages[i].sequence};
}

/* The worker hands over a page before it starts the next query, so the other group provides one if there is none. */
static void finish_oldest_read(void) {
    if (allowed == submitted) return;
    const bool is_last = allowed + 1 == submitted;
    if (is_last) pull(other_group, add_backlog(other_group, 1));
    for (const uint64_t next = ++allowed + 1; started < next;) sched_yield();
    if (is_last) ++allowed;
}

static qc_group *create_group(uint64_t limit_bytes) {
    qc_usage *memory = nullptr;
    qc_group *created = nullptr;
    OK(qc_usage_create(&(qc_usage_options){.struct_size = sizeof(qc_usage_options), .limit_bytes = limit_bytes}, &memory));
    OK(qc_group_create(memory, nullptr, &created));
    qc_usage_destroy(memory);
    return created;
}

static void run_iteration(uint64_t iteration, uint64_t turns) {
    if (iteration % 20 == 0) OK(qc_group_tick(group));
    for (uint64_t turn = 1; turn <= 64; ++turn) {
        if ((iteration * 64 + turn) % turns == 0) finish_oldest_read();
        qc_queue_id ready = 0;
        OK(qc_group_next_ready(group, &ready, nullptr));
        if (ready != 0) pull(group, ready);
    }
    for (size_t i = 0; i < in_flight_count; ++i) {
        uint64_t body = 0;
        OK(qc_group_sent(group, in_flight[i].queue, in_flight[i].sequence));
        OK(qc_group_ack(group, in_flight[i].queue, in_flight[i].sequence, &body));
    }
}

int main(int count, char **words) {
    CHECK_EQUAL(count, 5);
    const uint64_t queues = strtoull(words[1], nullptr, 10), limit_mib = strtoull(words[2], nullptr, 10);
    const uint64_t backlog = strtoull(words[3], nullptr, 10), turns = strtoull(words[4], nullptr, 10);
    in_flight = calloc(queues * backlog, sizeof *in_flight);
    CHECK(in_flight != nullptr && turns > 0);
    const qc_read_callbacks callbacks = {.struct_size = sizeof callbacks, .query = query, .discard = discard};
    OK(qc_read_pool_create(&callbacks, 1, 1'000'000'000'000, &pool));
    group = create_group(limit_mib << 20U);
    other_group = create_group(0);
    OK(qc_group_set_max_reads(other_group, 0));

    for (uint64_t i = 0; i < queues; ++i) pull(group, add_backlog(group, backlog));
    for (uint64_t iteration = 0, acknowledged = 0; acknowledged < queues * backlog; ++iteration) {
        run_iteration(iteration, turns);
        acknowledged += in_flight_count;
        in_flight_count = 0;
    }

    qc_group_stats stats = {.struct_size = sizeof stats};
    OK(qc_group_get_stats(group, &stats));
    printf("%" PRIu64 "\n", stats.fetches);
    qc_group_destroy(group);
    qc_group_destroy(other_group);
    qc_read_pool_destroy(pool);
    free(in_flight);
    return 0;
}
