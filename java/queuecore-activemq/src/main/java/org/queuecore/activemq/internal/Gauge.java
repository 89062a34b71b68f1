package org.queuecore.activemq.internal;

/** A {@code MemoryUsage} that the agent has changed, for code that cannot see the broker's classes or the added methods. */
public interface Gauge {
    /** The same as {@code getPercentUsage() >= percent}, without the cost of an exact percentage. */
    boolean hasReached(int percent);

    /** Whether the usage would stay below a percentage with so many more bytes. */
    boolean hasRoom(int percent, long bytes);

    /** Takes a lock: not for each message. */
    long getUsage();

    long getLimit();

    /** Whether a producer waits for this memory, or has just stopped waiting. */
    boolean isProducersTurn();

    /** Returns the timer that this level shares with its whole tree. */
    WaitTimer waitTimer();

    /** From now on, listeners get at least the changes at and above this percentage. */
    void notifyListenersFrom(int percent);
}
