package org.queuecore.activemq.internal;

import java.util.concurrent.atomic.LongAdder;

/** The JVM-wide event counters that {@link org.queuecore.activemq.PagingMXBean} publishes and describes. */
public enum PagingEvent {
    READ_HELPED, QUEUE_WOKEN, CACHE_STOPPED, EXPIRY_LIMITED;

    private final LongAdder count = new LongAdder();

    /** Counts one occurrence of this event. Thread-safe. */
    public void record() {
        count.increment();
    }

    /** Returns the number of occurrences since the JVM started. Thread-safe, but may miss concurrent updates. */
    public long count() {
        return count.sum();
    }
}
