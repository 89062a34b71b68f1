package org.queuecore.activemq.internal;

/** What a store cursor needs from a {@code Queue} that the agent has changed. No method takes a lock of the queue. */
public interface PagedQueue {
    /** Whether the queue has no consumer. Browsers do not count, except finished ones in the mode {@code true}. */
    boolean isIdle();

    /** Whether the calling thread reads to dispatch, browse or expire. Purging, moving, copying and removing take another way. */
    boolean isPagingIn();

    /** Lets the queue's own thread read and dispatch. */
    void scheduleDispatch();
}
