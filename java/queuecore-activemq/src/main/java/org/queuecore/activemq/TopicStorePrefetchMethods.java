package org.queuecore.activemq;

import org.apache.activemq.broker.region.cursors.AbstractStoreCursor;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.Message;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.PagingEvent;

/**
 * What {@code -Dqueuecore.paging=true} adds to the store cursor of a durable subscription. Once the broker is at 70 %, the original
 * reads one message at a time from KahaDB. This cursor reads a quarter of the subscriber's prefetch, while memory is ample.
 *
 * <p>The cursor only continues a read that ActiveMQ has begun. JDBC begins none at 70 %, and that must stay so: a read that
 * runs beside concurrent transactions can skip messages for good.
 */
abstract class TopicStorePrefetchMethods extends AbstractStoreCursor {
    /** A percentage of the topic's limit and of the broker's. */
    private static final int READ_AHEAD_MARK = 90;

    private boolean isReading;
    /** A read that has said no never says yes again: JDBC goes on to the next row, and would skip a message. */
    private boolean hasEnded;
    private boolean hasHelped;
    private int lastMessageBytes;

    private TopicStorePrefetchMethods() {
        super(null);
    }

    abstract void originalDoFillBatch() throws Exception;

    abstract boolean originalRecoverMessage(Message message, boolean isCached) throws Exception;

    @Override
    protected void doFillBatch() throws Exception {
        // A subscription of many topics has a cursor for each, and fills them all at once.
        ActiveMQDestination topics = getSubscription().getActiveMQDestination();
        isReading = !topics.isPattern() && !topics.isComposite();
        hasEnded = false;
        hasHelped = false;
        try {
            originalDoFillBatch();
        } finally {
            isReading = false;
        }
        if (hasHelped) {
            PagingEvent.READ_HELPED.record();
        }
    }

    @Override
    public boolean hasSpace() {
        // Other threads ask for a line in the log, and must not wait for the read.
        if (!isReading || !Thread.holdsLock(this)) {
            return super.hasSpace();
        }
        if (!hasEnded && !super.hasSpace()) {
            hasEnded = !mayReadAhead();
            hasHelped |= !hasEnded;
        }
        return !hasEnded;
    }

    private boolean mayReadAhead() {
        for (MemoryUsage level = regionDestination.getMemoryUsage(); level != null; level = level.getParent()) {
            if (!((Gauge) level).hasRoom(READ_AHEAD_MARK, lastMessageBytes)) {
                return false;
            }
        }
        // Beyond the cursor's size, the store may have newer messages, which the cursor would get twice.
        return !batchList.isEmpty() && batchList.size() < Math.min(size, getSubscription().getPrefetchSize() / 4);
    }

    @Override
    public synchronized boolean recoverMessage(Message message, boolean isCached) throws Exception {
        boolean isAdded = originalRecoverMessage(message, isCached);
        if (isAdded) {
            lastMessageBytes = message.getSize();
        }
        return isAdded;
    }
}
