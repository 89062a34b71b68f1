package org.queuecore.activemq;

import org.queuecore.activemq.internal.Loan;

/**
 * The paging attributes of the agent's MBean, {@code org.queuecore:type=UsageTracker}. Paging lets queues keep reading
 * from the store at the broker's memory limit, and is enabled with {@code -Dqueuecore.paging}.
 *
 * <p>The counters cover all brokers in this JVM, and are not reset when a broker restarts. Any thread may read the
 * attributes, and none of the getters declared here throws an exception.
 */
public interface PagingMXBean extends UsageTrackerMXBean {
    /**
     * Returns whether paging is active in the most recently started broker. Any thread may call this method.
     *
     * @return false if paging is disabled or the agent could not apply it; {@link #getStatus} gives the reason
     */
    boolean isPagingActive();

    /**
     * Returns the paging mode of the most recently started broker, as a value of {@code -Dqueuecore.paging}. Any thread
     * may call this method.
     *
     * @return {@code consumers} or {@code true}, or {@code off} if paging is not active
     */
    default String getPagingMode() {
        return isPagingActive() ? "true" : "off";
    }

    /**
     * Returns the number of store reads that borrowed from the reserve pool, or continued where stock ActiveMQ would
     * have stopped for lack of memory. Any thread may call this method.
     *
     * @return the total for all brokers since the JVM started
     */
    long getReadsHelped();

    /**
     * Returns how many times the agent has woken a queue that was waiting for memory to read from the store. Any thread
     * may call this method.
     *
     * @return the total for all brokers since the JVM started
     */
    long getQueuesWoken();

    /**
     * Returns how many times a queue without consumers has disabled its cache to keep memory free for producers. Any
     * thread may call this method.
     *
     * @return the total for all brokers since the JVM started; always 0 unless the paging mode is {@code true}
     */
    long getCachesStopped();

    /**
     * Returns how many runs of a queue's expiry task were refused a store read to keep memory free for producers. Any
     * thread may call this method.
     *
     * @return the total for all brokers since the JVM started; always 0 unless the paging mode is {@code true}
     */
    long getExpiryScansLimited();

    /**
     * Returns the memory that queues have currently borrowed from the reserve pool, an extra 10 % above each broker's
     * memory limit. ActiveMQ's own memory figures do not include borrowed messages. Any thread may call this method.
     *
     * @return the total for all brokers in this JVM, in bytes
     */
    default long getBorrowedBytes() {
        return Loan.totalBytes();
    }
}
