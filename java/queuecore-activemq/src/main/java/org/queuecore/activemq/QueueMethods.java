package org.queuecore.activemq;

import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.ExpiryScan;

/** The methods that the agent puts into ActiveMQ's {@code Queue}. */
abstract class QueueMethods {
    private Object pageInLock;
    private AtomicBoolean hasNotFullCallback;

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

    /** Lets the cursor tell the expiry task from consumers. */
    private void expireMessages() {
        ExpiryScan.begin(this);
        try {
            originalExpireMessages();
        } finally {
            ExpiryScan.end();
        }
    }
}
