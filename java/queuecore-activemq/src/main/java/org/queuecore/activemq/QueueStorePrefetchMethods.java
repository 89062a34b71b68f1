package org.queuecore.activemq;

import java.util.concurrent.CancellationException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.activemq.broker.Broker;
import org.apache.activemq.broker.region.MessageReference;
import org.apache.activemq.broker.region.Queue;
import org.apache.activemq.broker.region.cursors.AbstractStoreCursor;
import org.apache.activemq.command.Message;
import org.apache.activemq.command.MessageId;
import org.apache.activemq.store.MessageStore;
import org.apache.activemq.store.ProxyMessageStore;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.Loan;
import org.queuecore.activemq.internal.Page;
import org.queuecore.activemq.internal.PagedCursor;
import org.queuecore.activemq.internal.PagedQueue;
import org.queuecore.activemq.internal.PagingEvent;
import org.queuecore.activemq.internal.Retry;

/**
 * The methods that the agent puts into the store cursor of a queue. The cursor's monitor guards all fields.
 *
 * <ul>
 * <li>The memory above {@link #HEADROOM_MARK} is for producers. The cache and the expiry task of a queue without consumers
 *     stop there, and so does each read while blocked producers have their turn.
 * <li>A read that finds no memory takes a {@link Loan}, so that consumers go on.
 * <li>Nothing is evicted: ActiveMQ deletes a message from the store if it reads it twice.
 * </ul>
 */
abstract class QueueStorePrefetchMethods extends AbstractStoreCursor implements PagedCursor {
    /** Marks are percentages of the broker's limit. */
    private static final int HEADROOM_MARK = 98;
    /** From here, ActiveMQ reads nothing from JDBC. Its producers keep the rest. */
    private static final int JDBC_MARK = 91;

    // ActiveMQ's fields.
    private MessageStore store;
    private Queue queue;
    private Broker broker;
    /** The last cached message that was stored synchronously, and the last that was stored asynchronously. */
    private MessageId[] lastCachedIds;

    /** The one answer of {@link #hasSpace} while a message is added; otherwise null. */
    private Boolean mayCacheMessage;
    /** While {@link #isCacheOffEarly}, the bytes that the cache has missed; otherwise 0. */
    private long uncachedBytes;
    /** The earliest of the messages that the cursor has seen since it was empty; 0: none expires. */
    private long firstExpiration;
    /** Whether the next read returns the store's first message, which the cursor has not seen. */
    private boolean isStoreUnread;
    /** The cursor's size once the queue has taken the messages that it is asking for. */
    private int sizeAfterPageIn;
    /** Both are null until the first read. */
    private Loan loan;
    private Retry retry;
    /** Null between reads. */
    private Page page;
    private boolean isPeeking;
    /** Of the running read or peek. */
    private long bytesRead;
    private boolean hasHelped;
    /** The store will return these sequence numbers, although the synchronous messages among them were cached. */
    private long replayAfter;
    private long replayUpTo;
    private boolean hasSkippedReplay;

    private QueueStorePrefetchMethods() {
        super(null);
    }

    abstract void originalDoFillBatch() throws Exception;

    abstract void originalSetBatch(MessageId position) throws Exception;

    abstract void originalResetBatch();

    abstract void dealWithDuplicates();

    /** The memory that all destinations share. Null if paging does not apply: without a store, all messages are in memory. */
    private Gauge sharedMemory() {
        MemoryUsage parent = queue.getMemoryUsage().getParent();
        return parent instanceof Gauge && broker != null && broker.getBrokerService().isPersistent() ? (Gauge) parent : null;
    }

    /** Whether ActiveMQ alone could have loaded so much more: into the headroom, or into memory that is free now. */
    private boolean wouldFitWithoutAgent(long bytes) {
        return bytes < sharedMemory().getLimit() / 100 * (100 - HEADROOM_MARK) || sharedMemory().hasRoom(100, bytes);
    }

    // ---- The cache

    @Override
    public boolean hasSpace() {
        // Other threads ask for a line in the log.
        return Thread.holdsLock(this) && mayCacheMessage != null ? mayCacheMessage : super.hasSpace();
    }

    private boolean mustStopCache(Message message) {
        // Only the cache sorts all ten priorities, and reads would begin behind a gap.
        if (!((PagedQueue) queue).isIdle() || prioritizedMessages || hasGapInCache()) {
            return false;
        }
        Gauge shared = sharedMemory();
        return shared != null && !shared.hasRoom(HEADROOM_MARK, message.getReferenceCount() > 0 ? 0 : message.getSize());
    }

    @Override
    public synchronized boolean isCacheOffEarly() {
        return !cacheEnabled && uncachedBytes > 0;
    }

    /** A recovered XA transaction commits to the store alone, although the cache is on. */
    private boolean hasGapInCache() {
        return cacheEnabled && size > batchList.size();
    }

    @Override
    public synchronized boolean tryAddMessageLast(MessageReference node, long wait) throws Exception {
        Message message = node.getMessage();
        noteExpiration(message);
        boolean hasSpace = super.hasSpace();
        boolean stopsCache = hasSpace && isCacheEnabled() && mustStopCache(message);
        boolean missesCache = stopsCache || hasSpace && isCacheOffEarly() && wouldFitWithoutAgent(uncachedBytes);
        if (missesCache && dropIfDuplicate(message)) {
            return false;
        }
        uncachedBytes = missesCache ? (stopsCache ? 0 : uncachedBytes) + message.getSize() : 0;
        if (stopsCache) {
            PagingEvent.CACHE_STOPPED.record();
        }
        mayCacheMessage = hasSpace && !stopsCache;
        try {
            if (!mayCacheMessage || !isCacheEnabled()) {
                awaitStore(message);
            }
            return super.tryAddMessageLast(node, wait);
        } finally {
            mayCacheMessage = null;
        }
    }

    /** ActiveMQ audits a send only if it caches the message. */
    private boolean dropIfDuplicate(Message message) throws Exception {
        if (!cacheEnabled && isStoredAsynchronously(message)) {
            return false; // A read may have found this very message. Stores hide only synchronous ones until they are added.
        }
        if (recordUniqueId(message.getMessageId())) {
            rollback(message.getMessageId()); // The read will record the ID.
            return false;
        }
        super.recoverMessage(message, true);
        dealWithDuplicates();
        return true;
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

    /** KahaDB uses this old flag for it, and stores it with the message. */
    private static boolean isStoredAsynchronously(Message message) {
        return message.isRecievedByDFBridge();
    }

    /**
     * When the cache goes off, ActiveMQ lets reads begin after the last asynchronous message that it has cached. If synchronous
     * ones followed, such as those of a transaction, it reads them again and deletes them from the store as duplicates.
     * A restart would lose them, so {@link #recoverMessage} skips them.
     */
    @Override
    protected void setBatch(MessageId position) throws Exception {
        originalSetBatch(position);
        isStoreUnread = false;
        replayAfter = sequence(position);
        replayUpTo = hasGapInCache() ? replayAfter : sequence(lastCachedIds[0]);
    }

    @Override
    protected void resetBatch() {
        originalResetBatch();
        isStoreUnread = true;
        replayUpTo = replayAfter;
    }

    /** -1 if unknown. */
    private static long sequence(MessageId id) {
        Object sequence = id == null ? null : id.getFutureOrSequenceLong();
        return sequence instanceof Long ? (Long) sequence : -1;
    }

    // ---- Expiry

    private void noteExpiration(Message message) {
        long expiration = message.getExpiration();
        if (size == 0 || firstExpiration == 0 || expiration > 0 && expiration < firstExpiration) {
            firstExpiration = expiration;
        }
    }

    /** Notes when the first messages from before a restart expire, and keeps none of them. */
    private void peek() throws Exception {
        isPeeking = true;
        try {
            readStore();
        } finally {
            isPeeking = false;
            originalResetBatch();
        }
    }

    /** The expiry task keeps each message that has not expired. So only a task with work may borrow, or else take the headroom. */
    private void readForExpiry() throws Exception {
        long averageBytes = averageBytes();
        if (isStoreUnread && !cacheEnabled && !newPage(HEADROOM_MARK, averageBytes * Math.min(size, maxBatchSize), false).tryBegin()) {
            peek();
        }
        boolean hasExpired = firstExpiration > 0 && firstExpiration < System.currentTimeMillis();
        if (!tryRead(newPage(HEADROOM_MARK, averageBytes, hasExpired)) && !(hasExpired && tryRead(newPage(100, 0, false)))) {
            ((PagedQueue) queue).onExpiryLimited();
        }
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
        PagedQueue paged = (PagedQueue) queue;
        if (loan == null) {
            loan = new Loan(shared, parent -> (Gauge) new MemoryUsage((MemoryUsage) parent, "reserve"));
            retry = new Retry(paged);
        }
        if (paged.isInExpiryTask() && paged.isIdle()) {
            readForExpiry();
        } else if (!tryRead(shared.isProducersTurn() && !paged.isIdle()
                ? newPage(HEADROOM_MARK, averageBytes(), true) : newPage(100, 0, true))) {
            retry.schedule(newPage(100, 0, true));
        }
        dealWithDuplicates();
    }

    /** 0 if the store does not know. */
    private long averageBytes() {
        return messageSize() / Math.max(size, queue.getPendingMessageCount());
    }

    private Page newPage(int mark, long messageBytes, boolean mayBorrow) {
        return new Page(sharedMemory(), isJdbc(store) ? JDBC_MARK : mark, (Gauge) queue.getMemoryUsage(), memoryUsageHighWaterMark,
                loan, messageBytes, mayBorrow);
    }

    /** By name, since a broker need not have the class. */
    private static boolean isJdbc(MessageStore store) {
        return store instanceof ProxyMessageStore ? isJdbc(((ProxyMessageStore) store).getDelegate())
                : store.getClass().getName().contains("JDBC");
    }

    /** Returns false if there is no memory for the read. */
    private boolean tryRead(Page next) throws Exception {
        if (!next.tryBegin()) {
            return false;
        }
        // Otherwise many queues could see the same free bytes, and load a message each.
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
        bytesRead = 0;
        do {
            hasSkippedReplay = false;
            store.recoverNextMessages(maxBatchSize, this);
        } while (hasSkippedReplay && batchList.isEmpty());
    }

    @Override
    public boolean canRecoveryNextMessage() {
        if (isPeeking) {
            return wouldFitWithoutAgent(bytesRead);
        }
        boolean activeMqAllows = super.canRecoveryNextMessage();
        if (page == null) {
            return activeMqAllows;
        }
        if (bytesRead == 0) {
            // JDBC asks before each message, KahaDB after. Other queues may have taken the memory during the query.
            boolean begins = activeMqAllows || page.isBorrowing();
            if (!begins) {
                retry.schedule(newPage(100, 0, true));
            }
            return begins;
        }
        boolean continues = page.continues(activeMqAllows, size - batchList.size() > sizeAfterPageIn);
        hasHelped |= continues && !activeMqAllows;
        return continues;
    }

    @Override
    public synchronized boolean recoverMessage(Message message, boolean isCached) throws Exception {
        if (page == null && !isPeeking) {
            return super.recoverMessage(message, isCached);
        }
        isStoreUnread = false;
        if (!isPeeking && page.isBorrowing() && message.getMemoryUsage() == null) {
            message.setMemoryUsage((MemoryUsage) loan.account);
            hasHelped = true;
        }
        message.setRegionDestination(queue); // The size depends on it.
        bytesRead += message.getSize();
        noteExpiration(message);
        if (isPeeking) {
            return true;
        }
        long sequence = sequence(message.getMessageId());
        if (sequence > replayAfter && sequence <= replayUpTo && !isStoredAsynchronously(message)) {
            hasSkippedReplay = true;
            return false;
        }
        return super.recoverMessage(message, isCached);
    }
}
