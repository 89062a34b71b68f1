package org.queuecore.activemq;

import org.apache.activemq.broker.region.MessageReference;
import org.apache.activemq.command.Message;
import org.apache.activemq.command.MessageId;
import org.queuecore.activemq.internal.Credit;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.HeadroomCursor;
import org.queuecore.activemq.internal.HeadroomQueue;
import org.queuecore.activemq.internal.PagingEvent;

/**
 * What {@code -Dqueuecore.paging=true} adds to the store cursor of a queue: the memory above {@link #HEADROOM_MARK} is for
 * producers. The cursor's monitor guards all fields.
 *
 * <ul>
 * <li>The cache of a queue without consumers stops there. Its sends are still audited while they would have been cached.
 * <li>The expiry task of such a queue stops there, unless a message has expired.
 * <li>Each other queue reads only up to there while blocked producers have their turn, and borrows beyond.
 * </ul>
 */
abstract class QueueStorePrefetchHeadroomMethods extends QueueStorePrefetchMethods implements HeadroomCursor {
    private static final int HEADROOM_MARK = 98;
    /** For an expiry task that has work and gets no loan. Not 100: it keeps what has not expired, and would block producers. */
    private static final int EXPIRY_MARK = 99;

    /** The one answer of {@link #hasSpace} while a message is added; otherwise null. */
    private Boolean mayCacheMessage;
    /** While {@link #isCacheOffEarly}, the bytes that the cache has missed; otherwise 0. */
    private long uncachedBytes;
    /** The earliest of the messages that the cursor has seen since it was empty; 0: none expires. */
    private long firstExpiration;
    /** Whether the next read returns the store's first message, which the cursor has not seen. */
    private boolean isStoreUnread;
    private boolean isPeeking;
    private long peekedBytes;

    abstract void originalSetBatch(MessageId position) throws Exception;

    /** Whether ActiveMQ alone could have loaded so much more: into the headroom, or into memory that is free now. */
    private boolean wouldFitWithoutAgent(long bytes) {
        return bytes < sharedMemory().getLimit() / 100 * (FULL_MARK - HEADROOM_MARK) || sharedMemory().hasRoom(FULL_MARK, bytes);
    }

    // ---- The cache

    @Override
    public boolean hasSpace() {
        // Other threads ask for a line in the log.
        return Thread.holdsLock(this) && mayCacheMessage != null ? mayCacheMessage : super.hasSpace();
    }

    private boolean mustStopCache(Message message) {
        // Only the cache sorts all ten priorities, and reads would begin behind a gap.
        if (!pagedQueue().isIdle() || prioritizedMessages || hasGapInCache()) {
            return false;
        }
        Gauge shared = sharedMemory();
        return shared != null && !shared.hasRoom(HEADROOM_MARK, message.getReferenceCount() > 0 ? 0 : message.getSize());
    }

    @Override
    public synchronized boolean isCacheOffEarly() {
        return !cacheEnabled && uncachedBytes > 0;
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
        if (isNewToAudit(message.getMessageId())) {
            return false;
        }
        if (recordUniqueId(message.getMessageId())) {
            rollback(message.getMessageId()); // The read will record the ID.
            return false;
        }
        recoverMessage(message, true);
        dealWithDuplicates();
        return true;
    }

    /** To record a new producer, or a higher number, would push older ones out of the audit. This changes nothing. */
    private boolean isNewToAudit(MessageId id) {
        if (audit == null || id.getProducerId() == null) {
            return true;
        }
        synchronized (audit) {
            return id.getProducerSequenceId() > audit.getLastSeqId(id.getProducerId());
        }
    }

    // ---- Reads

    @Override
    boolean tryReadNextPage() throws Exception {
        if (pagedQueue().isIdle()) {
            return ((HeadroomQueue) queue).isInExpiryTask() ? tryReadForExpiry() : super.tryReadNextPage();
        }
        return sharedMemory().isProducersTurn() ? tryRead(newPage(HEADROOM_MARK, averageBytes(), credit()))
                : super.tryReadNextPage();
    }

    /** With the cache stopped, a browser would otherwise miss messages that ActiveMQ has in memory. */
    @Override
    Credit credit() {
        Credit credit = super.credit();
        return credit == Credit.NONE ? Credit.BROWSE : credit;
    }

    /** 0 if the store does not know. */
    private long averageBytes() {
        return messageSize() / Math.max(size, queue.getPendingMessageCount());
    }

    // ---- Expiry

    /** The expiry task keeps each message that has not expired. So only a task with work may borrow, or pass the mark. */
    private boolean tryReadForExpiry() throws Exception {
        long averageBytes = averageBytes();
        if (isStoreUnread && !cacheEnabled
                && !newPage(HEADROOM_MARK, averageBytes * Math.min(size, maxBatchSize), Credit.NONE).tryBegin()) {
            peek();
        }
        boolean hasWork = firstExpiration > 0 && firstExpiration < System.currentTimeMillis();
        if (tryRead(newPage(HEADROOM_MARK, averageBytes, hasWork ? Credit.REMOVAL : Credit.NONE))
                || hasWork && tryRead(newPage(EXPIRY_MARK, averageBytes, Credit.NONE))) {
            return true;
        }
        ((HeadroomQueue) queue).onExpiryLimited();
        return false;
    }

    private void noteExpiration(Message message) {
        long expiration = message.getExpiration();
        if (size == 0 || firstExpiration == 0 || expiration > 0 && expiration < firstExpiration) {
            firstExpiration = expiration;
        }
    }

    /** Notes when the first messages from before a restart expire, and keeps none of them. */
    private void peek() throws Exception {
        isPeeking = true;
        peekedBytes = 0;
        try {
            store.recoverNextMessages(maxBatchSize, this);
        } finally {
            isPeeking = false;
            originalResetBatch();
        }
    }

    @Override
    public boolean canRecoveryNextMessage() {
        return isPeeking ? wouldFitWithoutAgent(peekedBytes) : super.canRecoveryNextMessage();
    }

    @Override
    public synchronized boolean recoverMessage(Message message, boolean isCached) throws Exception {
        if (!isCached) {
            isStoreUnread = false;
            noteExpiration(message);
        }
        if (isPeeking) {
            message.setRegionDestination(queue); // The size depends on it.
            peekedBytes += message.getSize();
            return true;
        }
        return super.recoverMessage(message, isCached);
    }

    @Override
    protected void setBatch(MessageId position) throws Exception {
        originalSetBatch(position);
        isStoreUnread = false;
    }

    @Override
    protected void resetBatch() {
        super.resetBatch();
        isStoreUnread = true;
    }
}
