package org.queuecore.activemq.internal;

/**
 * A listener of ActiveMQ that ignores events while the usage is low. Nearly each connection adds one to the broker's memory,
 * whose tracker would otherwise have to notice every percent.
 */
public interface HighUsageListener {
    /** It ignores a change between two percentages below this. */
    int lowestPercent();
}
