package org.queuecore.activemq;

/**
 * The complete interface of the agent's MBean, {@code org.queuecore:type=UsageTracker}. The attributes declared here
 * cover all running brokers in this JVM in which the agent is active. Memory that several brokers share counts once.
 *
 * <p>Any thread may read the attributes. Each is sampled separately, so together they are not an atomic snapshot. The
 * getters declared here throw {@link IllegalStateException} if the agent cannot query a broker for its memory usage.
 */
public interface BrokerMemoryMXBean extends PagingMXBean {
    /**
     * Returns the total memory usage of the running brokers in which the agent is active. Messages in the reserve pool
     * are not included; see {@link #getBorrowedBytes}. Any thread may call this method.
     *
     * @return the usage in bytes, or 0 if there is no such broker
     */
    long getUsedBytes();

    /**
     * Returns the sum of the memory limits of the running brokers in which the agent is active, excluding their reserve
     * pools. Any thread may call this method.
     *
     * @return the limit in bytes, or 0 if there is no such broker
     */
    long getLimitBytes();

    /**
     * Returns whether producer flow control is blocking a send at the memory limit of a broker or a destination. A
     * blocked synchronous send counts until memory is available again, even after it times out or its producer
     * disconnects. Any thread may call this method.
     *
     * @return true if a send is waiting for memory; waits for the store or for a slow topic subscriber do not count
     */
    boolean isProducerWaiting();

    /**
     * Returns how long at least one producer has been blocked at a memory limit (see {@link #isProducerWaiting}),
     * summed over the running brokers. The total rises by at most 1,000 per second per broker, and drops when a broker
     * stops. Any thread may call this method.
     *
     * @return the cumulative time in milliseconds, including waits that are still in progress
     */
    long getProducerWaitMillis();
}
