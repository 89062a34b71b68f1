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
     * Returns whether flow control holds a send back for memory, at the limit of a broker or of a destination. A synchronous send
     * counts until that memory has room again, even if its producer has given up.
     *
     * @return false if producers wait only for the store, or for a slow subscriber of a topic
     */
    boolean isProducerWaiting();

    /**
     * Returns the time for which {@link #isProducerWaiting} was true of each broker.
     *
     * @return the milliseconds, including a wait that has not ended
     */
    long getProducerWaitMillis();
}
