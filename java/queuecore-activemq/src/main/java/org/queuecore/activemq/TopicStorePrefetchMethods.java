package org.queuecore.activemq;

import org.apache.activemq.broker.Broker;
import org.apache.activemq.broker.ConnectionContext;
import org.apache.activemq.broker.region.cursors.AbstractStoreCursor;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.Message;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.Page;
import org.queuecore.activemq.internal.Rules;

/**
 * The methods that the agent puts into the store cursor of a durable subscription. Once the broker is at 70 %, the original
 * reads one message at a time from KahaDB. This one reads a share. Caching stays as it is: it ends at 70 %.
 *
 * <p>It only continues a page that ActiveMQ has begun. JDBC begins none at 70 %, and that must stay so: a read that runs
 * beside concurrent transactions can skip messages for good.
 */
abstract class TopicStorePrefetchMethods extends AbstractStoreCursor {
    /** Null between reads. */
    private Page page;

    private TopicStorePrefetchMethods() {
        super(null);
    }

    abstract void originalDoFillBatch() throws Exception;

    abstract boolean originalRecoverMessage(Message message, boolean isCached) throws Exception;

    abstract Gauge sharedMemory(Broker broker);

    abstract boolean isNearOwnLimit();

    abstract long countQueues(Broker broker);

    @Override
    protected void doFillBatch() throws Exception {
        ConnectionContext context = getSubscription().getContext();
        Broker broker = context == null ? null : context.getBroker();
        // A subscription of many topics has a cursor for each, and fills them all at once. It has only one share.
        ActiveMQDestination topics = getSubscription().getActiveMQDestination();
        Gauge shared = topics.isPattern() || topics.isComposite() ? null : sharedMemory(broker);
        page = shared == null ? null : new Page(pageBytes(shared, countQueues(broker)), size);
        try {
            originalDoFillBatch();
        } finally {
            page = null;
        }
    }

    private long pageBytes(Gauge shared, long queues) {
        if (!shared.hasReached(Rules.ACTIVE_MARK)) {
            return Rules.share(shared.getLimit(), queues);
        }
        return Rules.guaranteedBytes(shared.getLimit(), queues, shared.getUsage(), getSubscription().getInFlightMessageSize());
    }

    @Override
    public boolean hasSpace() {
        // Other threads ask for a line in the log, and must not wait for the read.
        if (page == null || !Thread.holdsLock(this)) {
            return super.hasSpace();
        }
        return page.continues(super.hasSpace(), !batchList.isEmpty() && page.hasRoom(false) && !isNearOwnLimit());
    }

    @Override
    public synchronized boolean recoverMessage(Message message, boolean isCached) throws Exception {
        boolean isAdded = originalRecoverMessage(message, isCached);
        if (isAdded && page != null) {
            page.add(message.getSize());
        }
        return isAdded;
    }
}
