package org.queuecore.activemq;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.activemq.broker.ConnectionContext;
import org.apache.activemq.broker.region.QueueBrowserSubscription;
import org.apache.activemq.broker.region.Subscription;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.PagedQueue;

/**
 * The template that both paging modes apply to ActiveMQ's {@code Queue}.
 *
 * <p>How much a store cursor may borrow depends on whether its queue has consumers, and on why the queue is reading.
 * This template provides both facts through {@link PagedQueue}. The cursor asks while holding its own monitor, which
 * ActiveMQ acquires after the queue's locks, so answering must not take any of those locks.
 *
 * <p>The template also fixes two weaknesses of stock ActiveMQ that paging would make worse: concurrent page-ins can
 * reorder messages, and callbacks accumulate while a producer is blocked.
 */
abstract class QueueMethods implements PagedQueue {
    /** Serializes {@link #pageInMessages}. {@link #isPagingIn} checks whether the calling thread holds this monitor. */
    private Object pageInLock;
    /** Whether a callback is already registered to wake this queue when memory is no longer full. */
    private AtomicBoolean hasNotFullCallback;
    /**
     * The queue's subscriptions, excluding browsers. Connection threads update this concurrent set, and the cursor and
     * the retry timer read it without a lock. ActiveMQ's own list is unsuitable, because it includes browsers and
     * requires one of the queue's locks. ActiveMQ's {@code haveRealConsumer} is unsuitable too, because it treats a
     * browser left open after its last message as a consumer.
     */
    private Set<Subscription> realConsumers;
    /** ActiveMQ's own callback, which wakes the queue. */
    private Runnable sendMessagesWaitingForSpaceTask;

    abstract boolean isDisposed();

    abstract MemoryUsage getMemoryUsage();

    abstract void asyncWakeup();

    abstract void originalPageInMessages(boolean force, int maxPageSize) throws Exception;

    abstract void originalAddSubscription(ConnectionContext context, Subscription subscription) throws Exception;

    abstract void originalRemoveSubscription(ConnectionContext context, Subscription subscription, long lastDelivered) throws Exception;

    /**
     * Initializes the added fields. {@link Feature} appends a call to this method, by name, to the queue's constructor,
     * because a template cannot have field initializers.
     */
    final void createPagingFields() {
        pageInLock = new Object();
        hasNotFullCallback = new AtomicBoolean();
        realConsumers = ConcurrentHashMap.newKeySet();
    }

    public void addSubscription(ConnectionContext context, Subscription subscription) throws Exception {
        // Record the consumer before ActiveMQ's method wakes the dispatch thread. Otherwise that thread could still see
        // a queue without consumers, and would neither borrow nor schedule a retry.
        if (!(subscription instanceof QueueBrowserSubscription)) {
            realConsumers.add(subscription);
        }
        try {
            originalAddSubscription(context, subscription);
        } catch (Exception | Error e) {
            realConsumers.remove(subscription);
            throw e;
        }
    }

    public void removeSubscription(ConnectionContext context, Subscription subscription, long lastDelivered) throws Exception {
        // Remove the consumer before ActiveMQ's method wakes the dispatch thread. Otherwise that thread could still see
        // a consumer, and would borrow when only a browser remains.
        realConsumers.remove(subscription);
        originalRemoveSubscription(context, subscription, lastDelivered);
    }

    /**
     * Takes a page from the cursor and dispatches it, as one step under {@link #pageInLock}. Stock ActiveMQ uses a
     * different lock for taking and for dispatching, so the expiry task and the dispatch thread can each take a page
     * and dispatch the two pages in the wrong order. Paging makes that race more likely, because it reads when ActiveMQ
     * would not.
     */
    protected void pageInMessages(boolean force, int maxPageSize) throws Exception {
        synchronized (pageInLock) {
            originalPageInMessages(force, maxPageSize);
        }
    }

    /**
     * Arranges to wake the queue when memory is no longer full, with at most one callback outstanding. While a producer
     * is blocked, stock ActiveMQ registers another callback on every pass of the dispatch loop. Paging keeps that loop
     * running at the memory limit, so the callbacks would accumulate without bound.
     */
    private void registerCallbackForNotFullNotification() {
        if (!hasNotFullCallback.getAndSet(true) && !getMemoryUsage().notifyCallbackWhenNotFull(this::onNotFull)) {
            onNotFull();
        }
    }

    private void onNotFull() {
        // Clear the flag before the wake-up, so that the dispatch thread can register a new callback if memory is full
        // again.
        hasNotFullCallback.set(false);
        sendMessagesWaitingForSpaceTask.run();
    }

    @Override
    public boolean isPagingIn() {
        return Thread.holdsLock(pageInLock);
    }

    @Override
    public boolean isIdle() {
        return realConsumers.isEmpty() || isDisposed();
    }

    /**
     * Wakes the queue's dispatch thread. {@code wakeup()} is unsuitable, because with {@code optimizedDispatch} it
     * would read and dispatch on the calling thread, which is the retry timer that all queues share.
     */
    @Override
    public void scheduleDispatch() {
        asyncWakeup();
    }
}
