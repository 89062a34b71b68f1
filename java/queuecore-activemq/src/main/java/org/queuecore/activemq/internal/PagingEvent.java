package org.queuecore.activemq.internal;

import java.util.concurrent.atomic.LongAdder;

/** The counts that {@link org.queuecore.activemq.PagingMXBean} explains. */
public enum PagingEvent {
    READ_HELPED, QUEUE_WOKEN, CACHE_STOPPED, EXPIRY_LIMITED;

    private final LongAdder count = new LongAdder();

    public void record() {
        count.increment();
    }

    public long count() {
        return count.sum();
    }
}
