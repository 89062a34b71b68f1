/* The same in C. The store is an array. */
#include <queuecore.h>
#include <stdio.h>
#include <stdlib.h>

enum { MESSAGES = 1000, BODY = 1000, SIZE = BODY + QC_MESSAGE_OVERHEAD_BYTES };

typedef struct journal {
    uint64_t last; /* messages 1 to last are stored */
} journal;

static void must(qc_status status) {
    if (status == QC_OK) return;
    fprintf(stderr, "%s: %s\n", qc_status_string(status), qc_last_error());
    exit(1);
}

static qc_message load(uint64_t sequence) {
    qc_message message = {0};
    message.sequence = sequence;
    message.user = (uintptr_t)malloc(BODY);
    message.size_bytes = SIZE;
    return message;
}

static void discard(void *ctx, const qc_message *message) {
    (void)ctx;
    free((void *)(uintptr_t)message->user);
}

static int fetch(void *ctx, uint64_t first, uint64_t last, size_t max_messages, uint64_t max_bytes, qc_message *out,
                 size_t *count) {
    const journal *from = ctx;
    for (uint64_t next = first; next <= last && next <= from->last && *count < max_messages; ++next) {
        if (*count > 0 && (*count + 1) * SIZE > max_bytes) break;
        out[(*count)++] = load(next);
    }
    return 0; /* or a code of yours, if the store cannot be read */
}

int main(void) {
    journal journal = {0};
    qc_store store = {sizeof store, &journal, fetch, discard};
    qc_usage_options limit = {0};
    qc_usage *memory;
    qc_cursor *queue;
    qc_cursor_stats stats = {0};
    qc_message messages[50];
    size_t count;

    limit.struct_size = sizeof limit;
    limit.limit_bytes = 100000;
    stats.struct_size = sizeof stats;
    must(qc_usage_create(&limit, &memory));
    must(qc_cursor_create(memory, &store, NULL, &queue));

    for (uint64_t sequence = 1; sequence <= MESSAGES; ++sequence) {
        int kept;
        qc_message message = load(sequence);
        journal.last = sequence;
        must(qc_cursor_push(queue, &message, 0, &kept));
        if (!kept) discard(NULL, &message);
    }
    must(qc_cursor_get_stats(queue, &stats));
    printf("%d messages are in memory\n", (int)stats.in_memory);

    for (;;) {
        must(qc_cursor_pull(queue, 50, messages, &count, NULL));
        if (count == 0) break; /* qc_cursor_on_ready() tells when to pull again */
        for (size_t i = 0; i < count; ++i) {
            must(qc_cursor_ack(queue, messages[i].sequence));
            discard(NULL, &messages[i]);
        }
    }
    must(qc_cursor_get_stats(queue, &stats));
    printf("%d more were loaded in %d pages\n", (int)stats.loaded, (int)stats.fetches);
    qc_cursor_destroy(queue);
    qc_usage_destroy(memory);
    return 0;
}
// prints: 68 messages are in memory
// prints: 932 more were loaded in 10 pages
