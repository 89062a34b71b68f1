#include <queuecore.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#define SECOND 1000000000LL

static const qc_key secret = {{42}}; /* in a broker: 16 bytes from getrandom(), generated once and stored */

/* Returns the answer to the producer. `now` is in nanoseconds of a monotonic clock. */
static const char *publish(qc_history *history, const char *queue, const char *id, int64_t now, bool write_succeeds) {
    qc_key queue_secret, key; /* IDs are unique per queue, so each queue has its own secret */
    qc_lookup lookup;
    if (id[0] == '\0') return write_succeeds ? "stored" : "rejected"; /* a message without an ID gets no key */
    /* The value 7 is yours, for example the message's sequence number. The window starts at the earlier of the two times,
     * which differ only for messages from elsewhere. */
    if (qc_key_from_bytes(queue, strlen(queue), &secret, &queue_secret) != QC_OK ||
        qc_key_from_bytes(id, strlen(id), &queue_secret, &key) != QC_OK ||
        qc_history_insert(history, &key, 7, now, now, &lookup) != QC_OK) {
        return "rejected"; /* it is no duplicate; qc_last_error() has the reason, such as a full history */
    }
    if (lookup.before == QC_LIVE) return "pending"; /* give this copy the outcome of the original's write */
    if (lookup.before == QC_REMEMBERED) return "duplicate";

    /* Write the message here, and save its key with it for restarts. Meanwhile, the ID is live and never expires. */
    if (write_succeeds) qc_history_erase(history, lookup.entry);
    else qc_history_forget_key(history, &key, &lookup); /* or the retry of a lost message would be confirmed and dropped */
    return write_succeeds ? "stored" : "rejected";
}

int main(void) {
    qc_history *history;
    int more = 1;

    /* Remember each message ID for 300 seconds. */
    if (qc_history_create(300 * SECOND, NULL, &history) != QC_OK) return puts(qc_last_error()), 1;
    puts(publish(history, "orders", "order-113", 0, false));
    puts(publish(history, "orders", "order-113", 10 * SECOND, true));
    puts(publish(history, "orders", "order-113", 20 * SECOND, true)); /* the producer has missed the confirm */

    /* Free the memory of old IDs from a timer, whether or not messages arrive. */
    while (more) qc_history_gc(history, 400 * SECOND, 1000, NULL, &more);
    puts(publish(history, "orders", "order-113", 400 * SECOND, true));

    qc_history_destroy(history);
    return 0;
}
// prints: rejected
// prints: stored
// prints: duplicate
// prints: stored
