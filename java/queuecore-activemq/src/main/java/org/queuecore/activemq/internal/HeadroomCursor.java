package org.queuecore.activemq.internal;

/** The interface that {@code paging=true} adds to a queue's store cursor, so that the patched queue can query it. */
public interface HeadroomCursor {
    /**
     * Returns whether the agent has disabled the cache to keep memory free for producers, while stock ActiveMQ might
     * still be caching. Any thread may call this method. It takes the cursor's monitor, so it may wait for a store
     * read.
     */
    boolean isCacheOffEarly();
}
