package org.queuecore.activemq;

import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.PagedQueue;

/** The methods that both modes of paging put into ActiveMQ's {@code Queue}. */
abstract class QueueMethods implements PagedQueue {
    private Object pageInLock;
    private AtomicBoolean hasNotFullCallback;

    abstract boolean haveRealConsumer();

    abstract boolean isDisposed();

    abstract MemoryUsage getMemoryUsage();

    abstract void asyncWakeup();

    abstract void originalPageInMessages(boolean force, int maxPageSize) throws Exception;

    /** The agent calls this at the end of the constructor. */
    final void createPagingFields() {
        pageInLock = new Object();
        hasNotFullCallback = new AtomicBoolean();
    }

    /**
     * The original takes a page under one lock and dispatches it under another, so the expiry task and the queue's own thread
     * can swap two pages. Reading where ActiveMQ would not makes that more likely.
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

    @Override
    public boolean isPagingIn() {
        return Thread.holdsLock(pageInLock);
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
