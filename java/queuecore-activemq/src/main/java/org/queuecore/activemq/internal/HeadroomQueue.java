package org.queuecore.activemq.internal;

/**
 * The interface that {@code paging=true} adds to ActiveMQ's {@code Queue}, so that the store cursor can limit reads for
 * expiry. No method takes any of the queue's locks, so the cursor may call them while holding its own monitor.
 */
public interface HeadroomQueue {
    /** Returns whether the calling thread is running this queue's expiry task. Any thread may call this method. */
    boolean isInExpiryTask();

    /**
     * Records that the expiry task was refused a store read, so that this run counts once towards the JMX attribute
     * {@code ExpiryScansLimited}. Only the thread that is running the task may call this method.
     */
    void onExpiryLimited();
}
