package org.queuecore.activemq.internal;

/** What a store cursor needs from its {@code Queue} to leave memory to producers. No method takes a lock of the queue. */
public interface HeadroomQueue {
    /** Whether the calling thread runs this queue's expiry task. */
    boolean isInExpiryTask();

    /** Notes that the running expiry task was refused a read. */
    void onExpiryLimited();
}
