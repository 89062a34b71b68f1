package org.queuecore.activemq;

import org.apache.activemq.usage.MemoryUsage;
import org.apache.activemq.usage.SystemUsage;
import org.queuecore.activemq.internal.Gauge;

/**
 * The methods that the agent puts into the base class of ActiveMQ's cursors. They run for each message, and give the same
 * answers as the originals without asking for an exact percentage.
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
