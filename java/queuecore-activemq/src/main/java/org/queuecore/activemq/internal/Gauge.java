package org.queuecore.activemq.internal;

/** A {@code MemoryUsage} that the agent has changed, for code that cannot see the broker's classes or the added methods. */
public interface Gauge {
    /** The same as {@code getPercentUsage() >= percent}, without the cost of an exact percentage. */
    boolean hasReached(int percent);

    /** Takes a lock: not for each message. */
    long getUsage();

    long getLimit();

    boolean notifyCallbackWhenNotFull(Runnable callback);

    /** From now on, listeners get at least the changes at and above this percentage. */
    void notifyListenersFrom(int percent);

    /** Reports each decrease to a stall, after it is counted. */
    void reportDecreasesTo(Stall stall);
}
