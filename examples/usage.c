#include <pthread.h>
#include <queuecore.h>
#include <stdio.h>

static qc_usage *broker, *queue;

static void *consume(void *unused) {
    qc_usage_decrease(queue, 110);
    return unused;
}

int main(void) {
    qc_usage_options options = {.struct_size = sizeof options, .limit_bytes = 100};
    if (qc_usage_create(&options, &broker) != QC_OK) return 1;
    options.limit_bytes = 0;
    options.parent = broker;
    if (qc_usage_create(&options, &queue) != QC_OK) return 1;

    /* A request of any size is admitted as long as no tracker is full. */
    if (qc_usage_try_admit(queue, 110) != QC_OK) return 1;
    printf("the broker is at %d %%\n", qc_usage_percent(broker));
    if (qc_usage_try_admit(queue, 50) == QC_ERR_FULL) printf("the next message has to wait\n");

    pthread_t consumer;
    if (pthread_create(&consumer, NULL, consume, NULL) != 0) return 1;
    if (qc_usage_admit(queue, 50, 60000000000) == QC_OK) { /* waits for up to a minute */
        printf("now it is admitted\n");
        qc_usage_decrease(queue, 50); /* once it has been consumed too */
    }
    pthread_join(consumer, NULL);

    qc_usage_destroy(broker);
    qc_usage_destroy(queue);
}

// prints: the broker is at 110 %
// prints: the next message has to wait
// prints: now it is admitted
