package org.queuecore.activemq;

import org.apache.activemq.usage.MemoryUsage;
import org.apache.activemq.usage.SystemUsage;
import org.queuecore.activemq.internal.Gauge;

/**
 * The template for the base class of ActiveMQ's cursors, which check the memory usage for every message.
 *
 * <p>Stock ActiveMQ fetches the exact percentage and compares it with a threshold. The memory tracker can answer
 * whether a threshold has been reached more cheaply than it can compute the percentage, so the patched methods only ask
 * about the threshold. They return the same results as the methods that they replace.
 */
abstract class AbstractPendingMessageCursorMethods {
    protected SystemUsage systemUsage;
    protected int memoryUsageHighWaterMark;

    public boolean hasSpace() {
        return systemUsage == null || parentHasSpace(99) && !hasReached(systemUsage.getMemoryUsage(), memoryUsageHighWaterMark);
    }

    boolean parentHasSpace(int highestPercent) {
        MemoryUsage parent = systemUsage == null ? null : systemUsage.getMemoryUsage().getParent();
        return parent == null || !hasReached(parent, highestPercent + 1);
    }

    private static boolean hasReached(MemoryUsage usage, int percent) {
        return usage instanceof Gauge ? ((Gauge) usage).hasReached(percent) : usage.getPercentUsage() >= percent;
    }
}
