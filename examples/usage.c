#include <pthread.h>
#include <queuecore.h>
#include <stdio.h>

static qc_usage *broker, *queue;

static void *consume(void *unused) {
    qc_usage_decrease(queue, 60);
    return unused;
}

int main(void) {
    qc_usage_options options = {.struct_size = sizeof options, .limit_bytes = 100};
    if (qc_usage_create(&options, &broker) != QC_OK) return 1;
    options.limit_bytes = 0;
    options.parent = broker;
    if (qc_usage_create(&options, &queue) != QC_OK) return 1;

    qc_usage_try_reserve(queue, 60);
    printf("the broker is at %d %%\n", qc_usage_percent(broker));
    if (qc_usage_try_reserve(queue, 50) == QC_ERR_FULL) printf("50 more bytes do not fit\n");

    pthread_t consumer;
    pthread_create(&consumer, NULL, consume, NULL);
    if (qc_usage_reserve(queue, 50, 1000000000) == QC_OK) printf("now they do\n");
    pthread_join(consumer, NULL);

    qc_usage_destroy(broker);
    qc_usage_destroy(queue);
}

// prints: the broker is at 60 %
// prints: 50 more bytes do not fit
// prints: now they do
