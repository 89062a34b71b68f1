package org.queuecore.activemq;

import org.queuecore.activemq.internal.ExpiryScan;

/** The methods that the agent puts into ActiveMQ's {@code Queue}. */
abstract class QueueMethods {
    private Object pageInLock;

    abstract void originalExpireMessages();

    abstract void originalPageInMessages(boolean force, int maxPageSize) throws Exception;

    /** The agent calls this at the end of the constructor. */
    final void createPageInLock() {
        pageInLock = new Object();
    }

    /**
     * The original takes a page under one lock and dispatches it under another, so the expiry task and the queue's own thread
     * can swap two pages. Expiry tasks that wait for their turn to read would make that more likely.
     */
    protected void pageInMessages(boolean force, int maxPageSize) throws Exception {
        synchronized (pageInLock) {
            originalPageInMessages(force, maxPageSize);
        }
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
