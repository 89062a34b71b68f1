package org.queuecore.activemq.internal;

/**
 * The interface that both paging modes add to ActiveMQ's {@code Queue}, for the store cursor and {@link Retry}. No
 * method takes any of the queue's locks, so the cursor may call them while holding its own monitor.
 */
public interface PagedQueue {
    /**
     * Returns whether the queue has no consumers or has been disposed of. A browser normally does not count as a
     * consumer. With {@code paging=true}, however, a browser left open after its last message does count as one. Any
     * thread may call this method.
     */
    boolean isIdle();

    /**
     * Returns whether the calling thread is in {@code Queue.pageInMessages}, which loads messages for dispatch,
     * browsing and expiry. Purge, move, copy, remove and lookup operations bypass that method. Any thread may ask.
     */
    boolean isPagingIn();

    /**
     * Wakes the queue's dispatch thread to read and deliver messages, and returns without waiting for that thread.
     * Thread-safe.
     */
    void scheduleDispatch();
}
