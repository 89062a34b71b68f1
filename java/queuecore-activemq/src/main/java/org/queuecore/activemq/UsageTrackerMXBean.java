package org.queuecore.activemq;

/** The status attributes of the agent's MBean, {@code org.queuecore:type=UsageTracker}. */
public interface UsageTrackerMXBean {
    /**
     * Returns whether the broker uses the memory tracker.
     *
     * @return false if the broker uses ActiveMQ's original {@code MemoryUsage}
     */
    boolean isActive();

    /**
     * Returns the line that was written to the broker's log when it started.
     *
     * @return a sentence, with the reason if the tracker is not active
     */
    String getStatus();

    /**
     * Returns how many trackers exist. There is one for the broker, and at least one per destination.
     *
     * @return the number of trackers
     */
    long getTrackers();
}
