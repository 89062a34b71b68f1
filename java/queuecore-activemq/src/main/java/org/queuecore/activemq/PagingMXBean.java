package org.queuecore.activemq;

import org.queuecore.activemq.internal.Loan;

/** What {@code org.queuecore:type=UsageTracker} shows about paging. Counts are for all brokers of the process. */
public interface PagingMXBean extends UsageTrackerMXBean {
    /**
     * Returns whether the broker pages by the rules of queuecore.
     *
     * @return false if that is off or not possible; {@link #getStatus} says which
     */
    boolean isPagingActive();

    /**
     * Returns the mode of paging, as {@code -Dqueuecore.paging} names it.
     *
     * @return {@code consumers} or {@code true}; {@code off} if paging is not active
     */
    default String getPagingMode() {
        return isPagingActive() ? "true" : "off";
    }

    /**
     * Returns how often a store read went ahead that ActiveMQ would have refused or cut short.
     *
     * @return the count
     */
    long getReadsHelped();

    /**
     * Returns how often a waiting queue was woken because it could read again.
     *
     * @return the count
     */
    long getQueuesWoken();

    /**
     * Returns how often a queue stopped caching to leave memory to others.
     *
     * @return the count
     */
    long getCachesStopped();

    /**
     * Returns how often an expiry scan stopped early to leave memory to others.
     *
     * @return the count
     */
    long getExpiryScansLimited();

    /**
     * Returns the size of the messages that queues hold in the reserve. ActiveMQ's own memory figures do not include them.
     *
     * @return the bytes
     */
    default long getBorrowedBytes() {
        return Loan.totalBytes();
    }
}
