package org.queuecore.activemq;

import org.apache.activemq.broker.ConnectionContext;
import org.apache.activemq.broker.region.MessageReferenceFilter;
import org.apache.activemq.broker.region.cursors.PendingMessageCursor;
import org.apache.activemq.broker.region.cursors.StoreQueueCursor;
import org.apache.activemq.command.ActiveMQDestination;
import org.queuecore.activemq.internal.HeadroomCursor;
import org.queuecore.activemq.internal.HeadroomQueue;
import org.queuecore.activemq.internal.PagingEvent;

/**
 * The template that {@code -Dqueuecore.paging=true} adds to ActiveMQ's {@code Queue}, on top of {@link QueueMethods}.
 *
 * <p>{@link QueueStorePrefetchHeadroomMethods} limits reads for expiry, but ActiveMQ implements expiry as a browse, so
 * the cursor cannot tell the two apart. This template identifies the expiry task by its thread. It also keeps the JMX
 * copy operation working after the agent has disabled a queue's cache.
 */
abstract class QueueHeadroomMethods extends QueueMethods implements HeadroomQueue {
    /**
     * The thread that is running this queue's expiry task, or null between runs. ActiveMQ never overlaps two runs. The
     * field need not be volatile: a thread only checks whether it is the expiry thread itself, and always sees its own
     * write of null at the end of a run.
     */
    private Thread expiryThread;
    /** Whether the current run of the expiry task was refused a read. Only the task's thread uses this field. */
    private boolean isExpiryLimited;

    abstract boolean haveRealConsumer();

    abstract PendingMessageCursor getMessages();

    abstract void doPageIn(boolean force, boolean processExpired, int maxPageSize) throws Exception;

    abstract int originalCopyMatchingMessages(ConnectionContext context, MessageReferenceFilter filter, ActiveMQDestination target,
            int maxMessages) throws Exception;

    abstract void originalExpireMessages();

    /**
     * Copies messages to another destination. If the agent has disabled the queue's cache, the whole queue is paged in
     * first. Stock ActiveMQ pages in everything at once only while the cache is enabled. Without the cache, ActiveMQ
     * works page by page, and copies some messages twice while missing others.
     */
    public int copyMatchingMessages(ConnectionContext context, MessageReferenceFilter filter, ActiveMQDestination target,
            int maxMessages) throws Exception {
        PendingMessageCursor all = getMessages();
        Object persistent = all instanceof StoreQueueCursor ? ((StoreQueueCursor) all).getPersistent() : null;
        if (persistent instanceof HeadroomCursor && ((HeadroomCursor) persistent).isCacheOffEarly()) {
            doPageIn(true, false, all.size());
        }
        return originalCopyMatchingMessages(context, filter, target, maxMessages);
    }

    private void expireMessages() {
        expiryThread = Thread.currentThread();
        isExpiryLimited = false;
        try {
            originalExpireMessages();
        } finally {
            expiryThread = null;
        }
        if (isExpiryLimited) {
            PagingEvent.EXPIRY_LIMITED.record();
        }
    }

    /**
     * Returns whether the queue has no consumers or has been disposed of. This override uses ActiveMQ's own check,
     * which treats a browser as a consumer if the browser is left open after its last message.
     */
    @Override
    public boolean isIdle() {
        return !haveRealConsumer() || isDisposed();
    }

    @Override
    public boolean isInExpiryTask() {
        return expiryThread == Thread.currentThread();
    }

    @Override
    public void onExpiryLimited() {
        isExpiryLimited = true;
    }
}
