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
import org.queuecore.activemq.internal.ExpiryScan;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.Page;
import org.queuecore.activemq.internal.PagingEvent;
import org.queuecore.activemq.internal.Rules;
import org.queuecore.activemq.internal.Stall;

/**
 * The methods that the agent puts into the store cursor of a queue. The cursor's monitor guards all fields.
 *
 * <ul>
 * <li>Consumers may read whatever ActiveMQ allows, and more. Only the cache and the expiry task get less.
 * <li>Nothing is evicted: ActiveMQ deletes a message from the store if it reads it twice.
 * <li>The cache goes off where ActiveMQ would leave it on. {@link #awaitStore} and {@link #setBatch} make that step safe.
 * </ul>
 */
abstract class QueueStorePrefetchMethods extends AbstractStoreCursor {
    // ActiveMQ's fields.
    private MessageStore store;
    private Queue queue;
    private Broker broker;
    /** The last cached message that was stored synchronously, and the last that was stored asynchronously. */
    private MessageId[] lastCachedIds;

    /** The one answer of {@link #hasSpace} while a message is added; otherwise null. */
    private Boolean mayCacheMessage;
    /** Null between reads. */
    private Page page;
    private boolean isPageForExpiry;
    /** The earliest of the messages that were added since the cursor was empty; 0: none expires. */
    private long firstExpiration;
    /** Null until the first refused read. */
    private Stall stall;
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

    abstract Gauge sharedMemory(Broker broker);

    abstract boolean isNearOwnLimit();

    abstract long countQueues(Broker broker);

    // ---- The cache

    /** ActiveMQ asks this before it caches a message or turns the cache on. Some stores ask during a read. */
    @Override
    public boolean hasSpace() {
        if (!Thread.holdsLock(this)) {
            return super.hasSpace(); // For a line in the log.
        }
        if (page != null) {
            return continuesPage(super.hasSpace());
        }
        return mayCacheMessage != null ? mayCacheMessage : super.hasSpace() && rulesAllowCache();
    }

    private boolean rulesAllowCache() {
        Gauge shared = sharedMemory(broker);
        if (shared == null || !shared.hasReached(Rules.IDLE_MARK)) {
            return true;
        }
        if (prioritizedMessages || hasGapInCache()) {
            return true; // Only the cache sorts all ten priorities, and reads would begin behind the gap.
        }
        // Not getConsumers(): the queue takes that lock before the cursor's.
        boolean consumersKeepUp = queue.getDestinationStatistics().getConsumers().getCount() > 0 && size < queue.getMaxPageSize();
        return consumersKeepUp && !shared.hasReached(Rules.ACTIVE_MARK);
    }

    /** A recovered XA transaction commits to the store alone, although the cache is on. */
    private boolean hasGapInCache() {
        return cacheEnabled && size > batchList.size();
    }

    @Override
    public synchronized boolean tryAddMessageLast(MessageReference node, long wait) throws Exception {
        long expiration = node.getMessage().getExpiration();
        if (size == 0 || firstExpiration == 0 || expiration > 0 && expiration < firstExpiration) {
            firstExpiration = expiration;
        }
        boolean activeMqAllows = super.hasSpace();
        mayCacheMessage = activeMqAllows && rulesAllowCache();
        try {
            if (cacheEnabled && activeMqAllows && !mayCacheMessage) {
                PagingEvent.CACHE_STOPPED.record();
            }
            if (!mayCacheMessage || !isCacheEnabled()) {
                awaitStore(node.getMessage());
            }
            return super.tryAddMessageLast(node, wait);
        } finally {
            mayCacheMessage = null;
        }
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
        replayAfter = sequence(position);
        replayUpTo = hasGapInCache() ? replayAfter : sequence(lastCachedIds[0]);
    }

    @Override
    protected void resetBatch() {
        originalResetBatch();
        replayUpTo = replayAfter;
    }

    /** -1 if unknown. */
    private static long sequence(MessageId id) {
        Object sequence = id == null ? null : id.getFutureOrSequenceLong();
        return sequence instanceof Long ? (Long) sequence : -1;
    }

    // ---- Reads

    @Override
    protected void doFillBatch() throws Exception {
        Gauge shared = sharedMemory(broker);
        if (shared == null) {
            originalDoFillBatch();
            return;
        }
        Gauge own = (Gauge) queue.getMemoryUsage();
        if (own.hasReached(memoryUsageHighWaterMark)) {
            return; // ActiveMQ's own rule, and it wakes the queue.
        }
        ExpiryScan scan = ExpiryScan.current(queue);
        isPageForExpiry = scan != null;
        if (isPageForExpiry) {
            long averageBytes = messageSize() / Math.max(size, queue.getPendingMessageCount());
            boolean hasExpired = firstExpiration > 0 && firstExpiration < System.currentTimeMillis();
            long bytes = scan.beginRead(own, shared, countQueues(broker), averageBytes, hasExpired);
            read(bytes > 0 ? new Page(bytes, size) : null);
            scan.endRead();
        } else {
            read(nextPage(own, shared));
        }
        dealWithDuplicates();
    }

    /** Returns null if the queue must wait. It will be woken. */
    private Page nextPage(Gauge own, Gauge shared) {
        if (!shared.hasReached(Rules.ACTIVE_MARK)) {
            return new Page(1, size);
        }
        boolean isFull = shared.hasReached(100);
        if (isFull && stall != null && stall.isRecent()) {
            return null;
        }
        long limit = shared.getLimit();
        long queues = countQueues(broker);
        long held = own.getUsage();
        long bytes = Rules.guaranteedBytes(limit, queues, shared.getUsage(), held);
        if (bytes > 0 || !isFull) {
            Page next = new Page(Math.max(bytes, 1), size);
            if (isFull) {
                next.recordHelp();
            }
            return next;
        }
        if (stall == null) {
            // Not wakeup(), which dispatches in the calling thread with optimizedDispatch.
            stall = new Stall(() -> queue.onUsageChanged(queue.getMemoryUsage(), 1, 0));
        }
        // A queue that is refused with less than half a share has met the bound on all shares.
        long halfShare = Rules.share(limit, queues) / 2;
        stall.begin(own, held > halfShare ? halfShare : 0, shared);
        return null;
    }

    private void read(Page next) throws Exception {
        if (next == null) {
            return;
        }
        page = next;
        try {
            do {
                hasSkippedReplay = false;
                store.recoverNextMessages(maxBatchSize, this);
            } while (hasSkippedReplay && batchList.isEmpty());
        } finally {
            page = null;
        }
    }

    @Override
    public boolean canRecoveryNextMessage() {
        return page == null ? super.canRecoveryNextMessage() : continuesPage(super.canRecoveryNextMessage());
    }

    private boolean continuesPage(boolean activeMqAllows) {
        Gauge shared = sharedMemory(broker);
        if (isPageForExpiry) {
            return page.hasRoom(!shared.hasReached(Rules.IDLE_MARK));
        }
        return page.continues(activeMqAllows, page.hasRoom(!shared.hasReached(100)) && !isNearOwnLimit());
    }

    @Override
    public synchronized boolean recoverMessage(Message message, boolean isCached) throws Exception {
        if (page == null) {
            return super.recoverMessage(message, isCached);
        }
        long sequence = sequence(message.getMessageId());
        if (sequence > replayAfter && sequence <= replayUpTo && !isStoredAsynchronously(message)) {
            hasSkippedReplay = true;
            return false;
        }
        boolean isAdded = super.recoverMessage(message, isCached);
        if (isAdded) {
            page.add(message.getSize());
        }
        return isAdded;
    }
}
