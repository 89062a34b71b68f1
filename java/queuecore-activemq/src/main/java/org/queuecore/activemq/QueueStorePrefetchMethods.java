package org.queuecore.activemq;

import java.util.concurrent.CancellationException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.activemq.broker.Broker;
import org.apache.activemq.broker.region.MessageReference;
import org.apache.activemq.broker.region.Queue;
import org.apache.activemq.broker.region.cursors.AbstractStoreCursor;
import org.apache.activemq.command.Message;
import org.apache.activemq.store.MessageStore;
import org.apache.activemq.store.ProxyMessageStore;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.CachedMessages;
import org.queuecore.activemq.internal.Credit;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.Loan;
import org.queuecore.activemq.internal.Page;
import org.queuecore.activemq.internal.PagedQueue;
import org.queuecore.activemq.internal.PagingEvent;
import org.queuecore.activemq.internal.Retry;

/**
 * The methods that both modes of paging put into the store cursor of a queue. They only add to what ActiveMQ does: it alone
 * decides what is cached, audited and expired. The cursor's monitor guards all fields.
 *
 * <ul>
 * <li>A read that finds no memory takes a {@link Loan}, so that consumers go on. If that is refused, {@link Retry} wakes the queue.
 * <li>So a read may come while the cached messages are still in the store. It skips them, with {@link CachedMessages}.
 * <li>Nothing is evicted: ActiveMQ deletes a message from the store if it reads it twice.
 * </ul>
 */
abstract class QueueStorePrefetchMethods extends AbstractStoreCursor {
    /** Marks are percentages of the broker's limit. */
    static final int FULL_MARK = 100;
    /** From here, ActiveMQ reads nothing from JDBC. Its producers keep the rest. */
    private static final int JDBC_MARK = 91;

    // ActiveMQ's fields.
    MessageStore store;
    Queue queue;
    private Broker broker;

    private CachedMessages cachedMessages;
    /** The cursor's size once the queue has taken the messages that it is asking for. */
    private int sizeAfterPageIn;
    /** Both are null until the first read. */
    private Loan loan;
    private Retry retry;
    /** Null between reads. */
    private Page page;
    /** Of the running read. */
    private boolean hasRead;
    private boolean hasSkipped;
    private boolean hasHelped;

    QueueStorePrefetchMethods() {
        super(null);
    }

    abstract void originalDoFillBatch() throws Exception;

    abstract void originalResetBatch();

    abstract void dealWithDuplicates();

    /** The memory that all destinations share. Null if paging does not apply: without a store, all messages are in memory. */
    final Gauge sharedMemory() {
        MemoryUsage parent = queue.getMemoryUsage().getParent();
        return parent instanceof Gauge && broker != null && broker.getBrokerService().isPersistent() ? (Gauge) parent : null;
    }

    final PagedQueue pagedQueue() {
        return (PagedQueue) queue;
    }

    // ---- What the cache has taken

    /** The agent calls this at the end of the constructor. */
    final void forgetCachedMessages() {
        cachedMessages = new CachedMessages();
    }

    @Override
    public synchronized boolean tryAddMessageLast(MessageReference node, long wait) throws Exception {
        if (!super.tryAddMessageLast(node, wait)) {
            return false;
        }
        Message message = node.getMessage();
        // The list compares IDs, so it also has the original of a duplicate, and a message that a read has found first.
        if (!cacheEnabled || !batchList.contains(node)) {
            awaitStore(message);
            cachedMessages.addUncached(message.getMessageId().getFutureOrSequenceLong());
        } else if (!hasGapInCache()) {
            cachedMessages.addCached(message.getMessageId()::getFutureOrSequenceLong, isStoredAsynchronously(message));
        }
        return true;
    }

    /** A recovered XA transaction commits to the store alone, although the cache is on. */
    final boolean hasGapInCache() {
        return cacheEnabled && size > batchList.size();
    }

    /** ActiveMQ announces each message of such a transaction here, without its sequence number. */
    @Override
    public synchronized void addMessageFirst(MessageReference node) throws Exception {
        super.addMessageFirst(node);
        if (hasGapInCache()) {
            forgetCachedMessages();
        }
    }

    /** The cursor has dropped what it had cached, and reads it again. */
    @Override
    protected void resetBatch() {
        originalResetBatch();
        forgetCachedMessages();
    }

    /** The next read must find a message that is not cached. ActiveMQ ensures that only since 5.18.7 and 6.1.5. */
    private static void awaitStore(Message message) {
        Object write = message.getMessageId().getFutureOrSequenceLong();
        if (isStoredAsynchronously(message) && write instanceof Future) {
            try {
                ((Future<?>) write).get();
            } catch (ExecutionException | CancellationException e) {
                // The sender gets this from the same future.
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** KahaDB uses this old flag for it, and stores it with the message. A copy keeps the flag, however it is stored. */
    static boolean isStoredAsynchronously(Message message) {
        return message.isRecievedByDFBridge();
    }

    // ---- Reads

    /** The queue calls this before it takes so many messages. */
    @Override
    public synchronized void setMaxBatchSize(int messages) {
        super.setMaxBatchSize(messages);
        sizeAfterPageIn = Math.max(size - messages, 0);
    }

    @Override
    protected void doFillBatch() throws Exception {
        Gauge shared = sharedMemory();
        if (shared == null) {
            originalDoFillBatch();
            return;
        }
        if (((Gauge) queue.getMemoryUsage()).hasReached(memoryUsageHighWaterMark)) {
            return; // ActiveMQ's own rule, and it wakes the queue.
        }
        if (loan == null) {
            loan = new Loan(shared, parent -> (Gauge) new MemoryUsage((MemoryUsage) parent, "reserve"));
            retry = new Retry(pagedQueue());
        }
        if (!tryReadNextPage()) {
            scheduleRetry();
        }
        dealWithDuplicates();
    }

    /** Returns false if there is no memory for the read. */
    boolean tryReadNextPage() throws Exception {
        return tryRead(newPage(FULL_MARK, 0, credit()));
    }

    /** Browsing and expiry keep what they read. In an idle queue, they would take the reserve from consumers for good. */
    Credit credit() {
        if (!pagedQueue().isIdle()) {
            return Credit.CONSUMER;
        }
        return pagedQueue().isPagingIn() ? Credit.NONE : Credit.REMOVAL;
    }

    private void scheduleRetry() {
        retry.schedule(newPage(FULL_MARK, 0, Credit.CONSUMER));
    }

    final Page newPage(int mark, long messageBytes, Credit credit) {
        return new Page(sharedMemory(), isJdbc(store) ? JDBC_MARK : mark, (Gauge) queue.getMemoryUsage(), memoryUsageHighWaterMark,
                loan, messageBytes, credit);
    }

    /** By name, since a broker need not have the class. */
    private static boolean isJdbc(MessageStore store) {
        return store instanceof ProxyMessageStore ? isJdbc(((ProxyMessageStore) store).getDelegate())
                : store.getClass().getName().contains("JDBC");
    }

    /** Returns false if there is no memory for the read. */
    final boolean tryRead(Page next) throws Exception {
        if (!next.tryBegin()) {
            return false;
        }
        // Otherwise the threads of many queues could see the same free bytes, and load a message each.
        synchronized (next.hasStrictBound() ? loan.reserve : this) {
            if (next.hasStrictBound() && !next.tryBegin()) {
                return false;
            }
            page = next;
            hasHelped = false;
            try {
                readStore();
            } finally {
                page = null;
            }
        }
        if (hasHelped) {
            PagingEvent.READ_HELPED.record();
        }
        return true;
    }

    private void readStore() throws Exception {
        hasRead = false;
        do {
            hasSkipped = false;
            store.recoverNextMessages(maxBatchSize, this);
        } while (hasSkipped && batchList.isEmpty());
    }

    @Override
    public boolean canRecoveryNextMessage() {
        boolean activeMqAllows = super.canRecoveryNextMessage();
        if (page == null) {
            return activeMqAllows;
        }
        if (!hasRead) {
            // JDBC asks before each message, KahaDB after. Other queues may have taken the memory during the query.
            boolean begins = activeMqAllows || page.isBorrowing() || hasSkipped;
            if (!begins) {
                scheduleRetry();
            }
            return begins;
        }
        boolean continues = page.continues(activeMqAllows, size - batchList.size() > sizeAfterPageIn);
        hasHelped |= continues && !activeMqAllows;
        return continues;
    }

    @Override
    public synchronized boolean recoverMessage(Message message, boolean isCached) throws Exception {
        if (page == null) {
            return super.recoverMessage(message, isCached);
        }
        if (cachedMessages.wasCached(message.getMessageId().getFutureOrSequenceLong(), isStoredAsynchronously(message))) {
            hasSkipped = true;
            return false;
        }
        hasRead = true;
        if (page.isBorrowing() && message.getMemoryUsage() == null) {
            message.setMemoryUsage((MemoryUsage) loan.account);
            hasHelped = true;
        }
        return super.recoverMessage(message, isCached);
    }
}
