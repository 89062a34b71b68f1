package org.queuecore.activemq;

/**
 * All that {@code org.queuecore:type=UsageTracker} shows. The figures of this interface are sums over the running brokers of the
 * process in which the agent is active.
 */
public interface BrokerMemoryMXBean extends PagingMXBean {
    /**
     * Returns the memory usage, without {@link #getBorrowedBytes}.
     *
     * @return the bytes
     */
    long getUsedBytes();

    /**
     * Returns the memory limit.
     *
     * @return the bytes
     */
    long getLimitBytes();

    /**
     * Returns whether a producer waits for memory now, at the limit of a broker or of a destination.
     *
     * @return false if producers wait only for the store
     */
    boolean isProducerWaiting();

    /**
     * Returns the time during which at least one producer of a broker has waited for memory.
     *
     * @return the milliseconds, including a wait that has not ended
     */
    long getProducerWaitMillis();
}
