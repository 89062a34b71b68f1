// Deduplicates the publishes to a durable queue, whose store commits at once, and keeps the IDs across a restart.
#include <queuecore.h>

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

static const qc_key secret = {{42}}; // in a broker: 16 bytes from getrandom(), generated once and stored

// Stands in for your store.
static struct {
    bool is_down;
    int messages;
    char receipts[1024];
    size_t receipt_bytes;
} store;

// Stores a message and its receipt in one transaction. If it returns false, it has certainly stored neither.
static bool commit(const char *body, const void *receipt, size_t size) {
    if (store.is_down || size > sizeof store.receipts - store.receipt_bytes) return false;
    memcpy(store.receipts + store.receipt_bytes, receipt, size);
    store.receipt_bytes += size;
    store.messages += 1;
    printf("stored \"%s\"\n", body);
    return true;
}

static void reply(uint64_t connection, uint64_t tag, bool is_confirmed) {
    printf("connection %d, copy %d: %s\n", (int)connection, (int)tag, is_confirmed ? "confirmed" : "rejected");
}

// A broker also calls qc_dedup_tick() every 10 to 100 ms, and qc_dedup_close() when a connection closes.
static qc_dedup *start(void) {
    qc_dedup *dedup = NULL;
    if (qc_dedup_create(300 * INT64_C(1000000000), &secret, NULL, &dedup) == QC_OK &&
        qc_dedup_load(dedup, store.receipts, store.receipt_bytes, NULL) == QC_OK) {
        return dedup;
    }
    fprintf(stderr, "%s\n", qc_last_error());
    qc_dedup_destroy(dedup);
    return NULL;
}

static void on_publish(qc_dedup *dedup, uint64_t connection, uint64_t tag, const char *id, const char *body) {
    const char *queue = "orders", *producer = "shop-1";
    qc_key key;
    qc_dedup_publish publish;
    if (qc_dedup_key_of(dedup, queue, strlen(queue), producer, strlen(producer), id, strlen(id), body, strlen(body), &key) != QC_OK ||
        qc_dedup_arrive(dedup, &key, connection, tag, &publish) != QC_OK) {
        reply(connection, tag, false); // only in this case does the publish get no answer
        return;
    }

    // If publish.needs_backpressure is set, a broker waits here until there is room for the message.
    qc_dedup_write write;
    if (qc_dedup_begin_write(dedup, publish, &write) == QC_OK) {
        char receipt[QC_DEDUP_RECEIPT_BYTES(1)];
        size_t size = 0;
        const bool is_stored = qc_dedup_receipt(&write, 1, receipt, sizeof receipt, &size) == QC_OK && commit(body, receipt, size);
        if (is_stored) qc_dedup_stored(dedup, &write);
        else qc_dedup_reject(dedup, publish);
    }

    qc_dedup_answer answer;
    while (qc_dedup_next_answer(dedup, &answer) == QC_OK) {
        if (!answer.is_closed) reply(answer.connection, answer.token, answer.is_stored);
    }
}

int main(void) {
    qc_dedup *dedup = start();
    if (dedup == NULL) return 1;
    store.is_down = true;
    on_publish(dedup, 7, 1, "order-113", "two pizzas");
    store.is_down = false;
    on_publish(dedup, 7, 2, "order-113", "two pizzas");

    qc_dedup_destroy(dedup); // the broker restarts, and the producer has missed the confirm
    dedup = start();
    if (dedup == NULL) return 1;
    on_publish(dedup, 8, 3, "order-113", "two pizzas");
    printf("%d stored\n", store.messages);
    qc_dedup_destroy(dedup);
    return 0;
}
// prints: connection 7, copy 1: rejected
// prints: stored "two pizzas"
// prints: connection 7, copy 2: confirmed
// prints: connection 8, copy 3: confirmed
// prints: 1 stored
