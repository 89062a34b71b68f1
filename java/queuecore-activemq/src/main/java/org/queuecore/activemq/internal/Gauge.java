package org.queuecore.activemq.internal;

/**
 * The interface that the agent adds to ActiveMQ's {@code MemoryUsage}. Templates need the interface because the
 * compiler cannot see the added methods on {@code MemoryUsage}. The agent's other classes need it because their class
 * loader may not see ActiveMQ.
 *
 * <p>Any thread may call these methods. Queries about usage ignore the parent's limit and reserve nothing, so another
 * thread may invalidate a result at once.
 */
public interface Gauge {
    /** Returns {@code getPercentUsage() >= percent}, without the cost of an exact percentage. Thread-safe. */
    boolean hasReached(int percent);

    /**
     * Returns whether the usage would stay below {@code percent} of the limit after adding {@code bytes}. Any thread
     * may call this method, but it does not reserve the bytes.
     */
    boolean hasRoom(int percent, long bytes);

    /**
     * Returns the exact usage in bytes. Thread-safe, but may take a lock, so avoid calling it on the per-message fast
     * path.
     */
    long getUsage();

    /** Returns the memory limit in bytes, or 0 if there is none. Thread-safe. */
    long getLimit();

    /**
     * Returns whether a producer is blocked at this memory limit, or was within the last 200 ms. Reads should then
     * leave memory free, so that the producer has time to wake up and send. Thread-safe.
     */
    boolean isProducersTurn();

    /** Returns the timer for blocked producers, which a broker shares with all its destinations. Thread-safe. */
    WaitTimer waitTimer();

    /**
     * Ensures that usage listeners are notified of all changes at or above {@code percent}, until the last listener is
     * removed. Listeners may also be notified of changes below {@code percent}. Any thread may call this method, which
     * takes the usage's write lock.
     */
    void notifyListenersFrom(int percent);
}
