package org.queuecore.activemq.internal;

/**
 * Marks an ActiveMQ {@code UsageListener} that ignores changes while memory usage is low. Nearly every connection adds
 * a listener to the broker's {@code MemoryUsage}. Without this interface, the memory tracker would have to detect and
 * report every change of one percent, only for the listeners to discard it.
 */
public interface HighUsageListener {
    /**
     * Returns the lowest usage percentage that matters to this listener, or 0 to receive all changes. A change may go
     * unreported if both the old and the new percentage are below this value. The thread that adds the listener calls
     * this method with the usage's write lock held. To lower the value later, call {@link Gauge#notifyListenersFrom}.
     */
    int lowestPercent();
}
