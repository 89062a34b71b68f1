package org.queuecore.activemq;

import org.apache.activemq.broker.region.cursors.AbstractPendingMessageCursor;
import org.apache.activemq.broker.region.cursors.FilePendingMessageCursor;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.HighUsageListener;

/** The methods that the agent puts into the cursor that moves non-persistent messages to disk at its high water mark. */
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
        if (isLower && systemUsage != null && systemUsage.getMemoryUsage() instanceof Gauge) {
            ((Gauge) systemUsage.getMemoryUsage()).notifyListenersFrom(percent);
        }
    }
}
