#include <queuecore.h>
#include <stdio.h>

#define SECOND 1000000000LL

static const char *names[] = {"new", "live duplicate", "duplicate of an erased message"};

/* The value 7 is yours, for example the message's sequence number. The window starts at the first time; the second one
 * is now, on a monotonic clock of yours. They differ only for messages from elsewhere. */
static void publish(qc_history *history, const qc_key *id, int64_t now) {
    qc_lookup lookup;
    if (qc_history_insert(history, id, 7, now, now, &lookup) != QC_OK) {
        puts(qc_last_error()); /* reject the message */
        return;
    }
    puts(names[lookup.before]);
    /* Erase a new ID once its message is stored, or it never expires. If the write fails, call qc_history_forget(). */
    if (lookup.before == QC_ABSENT) qc_history_erase(history, lookup.entry);
}

int main(void) {
    qc_history *history;
    qc_key id = {{0x42}}; /* use qc_key_from_bytes() if clients choose the IDs */
    int more = 1;

    /* Remember each message ID for 300 seconds. */
    if (qc_history_create(300 * SECOND, NULL, &history) != QC_OK) return puts(qc_last_error()), 1;
    publish(history, &id, 0);
    publish(history, &id, 10 * SECOND); /* the producer sends it again */

    /* Free the memory of old IDs from a timer, whether or not messages arrive. */
    while (more) qc_history_gc(history, 400 * SECOND, 1000, NULL, &more);
    publish(history, &id, 400 * SECOND);

    qc_history_destroy(history);
    return 0;
}
// prints: new
// prints: duplicate of an erased message
// prints: new
