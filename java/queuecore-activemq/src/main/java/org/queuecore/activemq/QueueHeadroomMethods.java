package org.queuecore.activemq;

import org.apache.activemq.broker.ConnectionContext;
import org.apache.activemq.broker.region.MessageReferenceFilter;
import org.apache.activemq.broker.region.cursors.PendingMessageCursor;
import org.apache.activemq.broker.region.cursors.StoreQueueCursor;
import org.apache.activemq.command.ActiveMQDestination;
import org.queuecore.activemq.internal.HeadroomCursor;
import org.queuecore.activemq.internal.HeadroomQueue;
import org.queuecore.activemq.internal.PagingEvent;

/** What {@code -Dqueuecore.paging=true} adds to a {@code Queue}, for the rules of {@link QueueStorePrefetchHeadroomMethods}. */
abstract class QueueHeadroomMethods extends QueueMethods implements HeadroomQueue {
    /** Null between runs of the expiry task, which never overlap. */
    private Thread expiryThread;
    private boolean isExpiryLimited;

    abstract boolean haveRealConsumer();

    abstract PendingMessageCursor getMessages();

    abstract void doPageIn(boolean force, boolean processExpired, int maxPageSize) throws Exception;

    abstract int originalCopyMatchingMessages(ConnectionContext context, MessageReferenceFilter filter, ActiveMQDestination target,
            int maxMessages) throws Exception;

    abstract void originalExpireMessages();

    /** The original pages in all messages at once if the cache is on. Otherwise it copies some twice, and misses others. */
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

    /** In this mode, a browser that stays open after its last message counts as a consumer, as it does for ActiveMQ. */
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
