#include <queuecore.h>
#include <stdio.h>

#define SECOND 1000000000LL

static const char *names[] = {"new", "live duplicate", "duplicate of an erased message"};

int main(void) {
    qc_history *history;
    qc_key id = {{0x42}};
    qc_lookup put, again;
    int more = 1;

    /* Remember each message ID for 300 seconds. */
    if (qc_history_create(300 * SECOND, NULL, &history) != QC_OK) return puts(qc_last_error()), 1;

    /* A message arrives. The value is yours, for example the address of the message. The window starts at the
     * first time; the second one is now, on a monotonic clock of yours. They differ only for messages from elsewhere. */
    if (qc_history_insert(history, &id, 7, 0, 0, &put) != QC_OK) return puts(qc_last_error()), 1;
    puts(names[put.before]);

    /* It is acknowledged, and the producer sends it again. */
    qc_history_erase(history, put.entry);
    qc_history_insert(history, &id, 7, 10 * SECOND, 10 * SECOND, &again);
    puts(names[again.before]);

    /* Free the memory of old IDs from a timer, whether or not messages arrive. */
    while (more) qc_history_gc(history, 400 * SECOND, 1000, NULL, &more);
    qc_history_insert(history, &id, 7, 400 * SECOND, 400 * SECOND, &again);
    puts(names[again.before]);

    qc_history_destroy(history);
    return 0;
}
// prints: new
// prints: duplicate of an erased message
// prints: new
