package org.queuecore.activemq;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.activemq.broker.ConnectionContext;
import org.apache.activemq.broker.region.QueueBrowserSubscription;
import org.apache.activemq.broker.region.Subscription;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.PagedQueue;

/** The methods that both modes of paging put into ActiveMQ's {@code Queue}. */
abstract class QueueMethods implements PagedQueue {
    private Object pageInLock;
    private AtomicBoolean hasNotFullCallback;
    /**
     * The subscriptions that are no browsers. ActiveMQ's list has both kinds, and needs a lock of the queue. Its
     * {@code haveRealConsumer} is also true for a browser that stays open after its last message.
     */
    private Set<Subscription> realConsumers;

    abstract boolean isDisposed();

    abstract MemoryUsage getMemoryUsage();

    abstract void asyncWakeup();

    abstract void originalPageInMessages(boolean force, int maxPageSize) throws Exception;

    abstract void originalAddSubscription(ConnectionContext context, Subscription subscription) throws Exception;

    abstract void originalRemoveSubscription(ConnectionContext context, Subscription subscription, long lastDelivered) throws Exception;

    /** The agent calls this at the end of the constructor. */
    final void createPagingFields() {
        pageInLock = new Object();
        hasNotFullCallback = new AtomicBoolean();
        realConsumers = ConcurrentHashMap.newKeySet();
    }

    public void addSubscription(ConnectionContext context, Subscription subscription) throws Exception {
        // First: the original wakes the queue's thread, which would find the queue idle, and neither borrow nor try again.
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
        // First: the original wakes the queue's thread, which would borrow for a browser that stays.
        realConsumers.remove(subscription);
        originalRemoveSubscription(context, subscription, lastDelivered);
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
        return realConsumers.isEmpty() || isDisposed();
    }

    /** Not {@code wakeup()}, which dispatches in the calling thread with {@code optimizedDispatch}. */
    @Override
    public void scheduleDispatch() {
        asyncWakeup();
    }
}
