package org.queuecore.activemq;

import org.apache.activemq.broker.region.cursors.AbstractStoreCursor;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.Message;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.PagingEvent;

/**
 * The template that {@code -Dqueuecore.paging=true} applies to {@code TopicStorePrefetch}, a durable subscription's
 * store cursor.
 *
 * <p>Once the broker's memory usage reaches the cursor's high-water mark (70 % by default), stock ActiveMQ gets only
 * one message per read from KahaDB. The patched cursor reads ahead by up to a quarter of the subscriber's prefetch
 * window, as long as usage stays below {@link #READ_AHEAD_THRESHOLD}. It never borrows from the reserve pool.
 *
 * <p>Read-ahead only extends a read that has already loaded a message. JDBC loads none at the high-water mark, and that
 * must not change, because a JDBC read that overlaps concurrent transactions can skip messages permanently.
 *
 * <p>The reading thread holds the cursor's monitor throughout a read, and fields are written only under that monitor.
 */
abstract class TopicStorePrefetchMethods extends AbstractStoreCursor {
    /** Read-ahead stops at this percentage of either the topic's or the broker's memory limit. */
    private static final int READ_AHEAD_THRESHOLD = 90;

    /** True during a store read for a subscription to a single topic, the only kind that reads ahead. */
    private boolean isReadingSingleTopic;
    /**
     * Whether {@link #hasSpace} has returned false during this read. That method must then keep returning false even if
     * memory is released, because JDBC moves on to the next row, and accepting that row would skip the refused message.
     */
    private boolean hasRefusedMessage;
    /** Whether the read in progress has continued where stock ActiveMQ would have stopped. */
    private boolean hasHelped;
    /** The size of the message added last, which serves as an estimate for the next one. */
    private int lastMessageBytes;

    private TopicStorePrefetchMethods() {
        super(null);
    }

    abstract void originalDoFillBatch() throws Exception;

    abstract boolean originalRecoverMessage(Message message, boolean isCached) throws Exception;

    @Override
    protected void doFillBatch() throws Exception {
        // A wildcard or composite subscription has one cursor per topic and fills them all at once, so reading ahead
        // would multiply its memory use by the number of topics.
        ActiveMQDestination topics = getSubscription().getActiveMQDestination();
        isReadingSingleTopic = !topics.isPattern() && !topics.isComposite();
        hasRefusedMessage = false;
        hasHelped = false;
        try {
            originalDoFillBatch();
        } finally {
            isReadingSingleTopic = false;
        }
        if (hasHelped) {
            PagingEvent.READ_HELPED.record();
        }
    }

    @Override
    public boolean hasSpace() {
        // Other threads call this from toString() when they log. The method is not synchronized, so that they do not
        // wait for a store read, and holdsLock keeps them from changing the reading thread's state.
        if (!isReadingSingleTopic || !Thread.holdsLock(this)) {
            return super.hasSpace();
        }
        if (!hasRefusedMessage && !super.hasSpace()) {
            hasRefusedMessage = !mayReadAhead();
            hasHelped |= !hasRefusedMessage;
        }
        return !hasRefusedMessage;
    }

    private boolean mayReadAhead() {
        for (MemoryUsage level = regionDestination.getMemoryUsage(); level != null; level = level.getParent()) {
            if (!((Gauge) level).hasRoom(READ_AHEAD_THRESHOLD, lastMessageBytes)) {
                return false;
            }
        }
        // Never read more messages than the cursor has counted. The store may already hold newer messages that their
        // producers have yet to add to the cursor. Reading those now would add them to the cursor twice.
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
