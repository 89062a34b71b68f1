// The functions on which ReadPool is built. This header is internal, and is generated from src/ffi/cpp_read_pool.rs.

#ifndef QUEUECORE_READ_POOL_SCHEDULER_HPP
#define QUEUECORE_READ_POOL_SCHEDULER_HPP

#include "../queuecore.h"

extern "C" {

// One queue's access to a pool, which it may outlive.
typedef struct qc_scheduler_reader qc_scheduler_reader;

// A query or a cancel hook. The call that receives it takes it over, even if that call fails.
typedef struct qc_scheduler_task {
    void *ctx;
    // Runs the query on this worker, and returns nonzero if it succeeds. For a hook, it cancels that worker's query.
    int (*run)(void *ctx, size_t worker);
    // Ends a query's read once, on any thread: with QC_OK after run, or with QC_ERR_TIMEOUT or QC_ERR_STOPPED, which
    // can come before or during run.
    void (*finish)(void *ctx, qc_status status);
    // Destroys ctx, on any thread, after all other calls have returned.
    void (*release)(void *ctx);
} qc_scheduler_task;

// Starts a pool, or returns NULL if its threads cannot be started. qc_read_pool_destroy() accepts this pool even
// on one of those threads, and then does not wait for them.
qc_read_pool *qc_scheduler_start(uint16_t workers, uint64_t timeout_ms, qc_scheduler_task cancel);

// Fails all waiting, running and future queries, and waits for the threads unless it runs on one of them.
qc_status qc_scheduler_stop(qc_read_pool *pool);

// Creates a reader for one queue. Returns NULL only if the pool is not valid.
qc_scheduler_reader *qc_scheduler_create_reader(qc_read_pool *pool);

// Discards the reader's waiting queries, and frees it.
void qc_scheduler_destroy_reader(qc_scheduler_reader *reader);

// Queues a query for a worker. If the pool has stopped, it finishes the task and fails with QC_ERR_STOPPED.
qc_status qc_scheduler_submit(const qc_scheduler_reader *reader, uint64_t queue, qc_scheduler_task query);

// Fails the reader's waiting queries, and forgets its failures. It stays usable.
void qc_scheduler_discard(const qc_scheduler_reader *reader);
}

#endif
