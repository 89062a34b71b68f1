package org.queuecore.activemq;

import org.apache.activemq.broker.region.cursors.AbstractPendingMessageCursor;
import org.apache.activemq.broker.region.cursors.FilePendingMessageCursor;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.HighUsageListener;

/**
 * The template that makes {@code FilePendingMessageCursor} a {@link HighUsageListener}. ActiveMQ's listener spools
 * non-persistent messages to disk when memory usage reaches the cursor's high-water mark, and ignores changes below the
 * mark. Subclasses still receive every change, because they may override the listener.
 */
abstract class FilePendingMessageCursorMethods extends AbstractPendingMessageCursor implements HighUsageListener {
    private FilePendingMessageCursorMethods() {
        super(false);
    }

    @Override
    public int lowestPercent() {
        return FilePendingMessageCursor.class.equals(getClass()) ? memoryUsageHighWaterMark : 0;
    }

    @Override
    public void setMemoryUsageHighWaterMark(int percent) {
        boolean isLower = percent < memoryUsageHighWaterMark;
        super.setMemoryUsageHighWaterMark(percent);
        // MemoryUsage reads lowestPercent() only when a listener is added, so it must be told of a lower value.
        if (isLower && systemUsage != null && systemUsage.getMemoryUsage() instanceof Gauge) {
            ((Gauge) systemUsage.getMemoryUsage()).notifyListenersFrom(percent);
        }
    }
}
