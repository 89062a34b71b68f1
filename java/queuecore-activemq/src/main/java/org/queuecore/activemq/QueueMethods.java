package org.queuecore.activemq;

import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.activemq.broker.ConnectionContext;
import org.apache.activemq.broker.region.MessageReferenceFilter;
import org.apache.activemq.broker.region.cursors.PendingMessageCursor;
import org.apache.activemq.broker.region.cursors.StoreQueueCursor;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.PagedCursor;
import org.queuecore.activemq.internal.PagedQueue;
import org.queuecore.activemq.internal.PagingEvent;

/** The methods that the agent puts into ActiveMQ's {@code Queue}. */
abstract class QueueMethods implements PagedQueue {
    private Object pageInLock;
    private AtomicBoolean hasNotFullCallback;
    /** Null between runs of the expiry task, which never overlap. */
    private Thread expiryThread;
    private boolean isExpiryLimited;

    abstract PendingMessageCursor getMessages();

    abstract boolean haveRealConsumer();

    abstract boolean isDisposed();

    abstract void doPageIn(boolean force, boolean processExpired, int maxPageSize) throws Exception;

    abstract int originalCopyMatchingMessages(ConnectionContext context, MessageReferenceFilter filter, ActiveMQDestination target,
            int maxMessages) throws Exception;

    abstract MemoryUsage getMemoryUsage();

    abstract void asyncWakeup();

    abstract void originalExpireMessages();

    abstract void originalPageInMessages(boolean force, int maxPageSize) throws Exception;

    /** The agent calls this at the end of the constructor. */
    final void createPagingFields() {
        pageInLock = new Object();
        hasNotFullCallback = new AtomicBoolean();
    }

    /**
     * The original takes a page under one lock and dispatches it under another, so the expiry task and the queue's own thread
     * can swap two pages. Reading where ActiveMQ would have cached makes that more likely.
     */
    protected void pageInMessages(boolean force, int maxPageSize) throws Exception {
        synchronized (pageInLock) {
            originalPageInMessages(force, maxPageSize);
        }
    }

    /** While a producer is blocked, the original adds a callback at each dispatch. With paging, those go on without end. */
    private void registerCallbackForNotFullNotification() {
        if (!hasNotFullCallback.getAndSet(true) && !getMemoryUsage().notifyCallbackWhenNotFull(this::onNotFull)) {
            onNotFull();
        }
    }

    private void onNotFull() {
        hasNotFullCallback.set(false);
        asyncWakeup();
    }

    /** The original pages in all messages at once if the cache is on. Otherwise it copies some twice, and misses others. */
    public int copyMatchingMessages(ConnectionContext context, MessageReferenceFilter filter, ActiveMQDestination target,
            int maxMessages) throws Exception {
        PendingMessageCursor all = getMessages();
        Object persistent = all instanceof StoreQueueCursor ? ((StoreQueueCursor) all).getPersistent() : null;
        if (persistent instanceof PagedCursor && ((PagedCursor) persistent).isCacheOffEarly()) {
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

    @Override
    public boolean isInExpiryTask() {
        return expiryThread == Thread.currentThread();
    }

    @Override
    public void onExpiryLimited() {
        isExpiryLimited = true;
    }

    @Override
    public boolean isIdle() {
        return !haveRealConsumer() || isDisposed();
    }

    /** Not {@code wakeup()}, which dispatches in the calling thread with {@code optimizedDispatch}. */
    @Override
    public void scheduleDispatch() {
        asyncWakeup();
    }
}
