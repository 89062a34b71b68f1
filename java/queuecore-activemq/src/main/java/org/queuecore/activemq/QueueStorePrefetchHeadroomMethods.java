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
 * The template that {@code -Dqueuecore.paging=true} adds to a queue's store cursor, on top of
 * {@link QueueStorePrefetchMethods}, to keep memory free for producers.
 *
 * <p>Stock ActiveMQ lets queues cache and read messages until the broker's memory is full. A queue without consumers
 * keeps those messages indefinitely, so a few such queues can block sends to all others. This template sets aside the
 * memory above {@link #HEADROOM_THRESHOLD} as <em>headroom</em> for producers:
 * <ul>
 * <li>A queue without consumers disables its cache at the threshold, so that further messages go only to the store.
 * <li>A queue without consumers stops reading for its expiry task at the threshold, unless a message is known to have
 *     expired.
 * <li>While producers are blocked, and briefly afterwards, a queue with consumers borrows from the reserve pool instead
 *     of reading into the headroom. Otherwise its reads would take the memory that each acknowledgement releases before
 *     a producer could send.
 * </ul>
 *
 * <p>Most of the code compensates for the disabled cache, on which ActiveMQ relies in three ways. Its audit (the record
 * of recent message IDs) checks only cached sends for duplicates, so {@link #dropIfDuplicate} checks the sends that
 * would have been cached. Browsers see only messages in memory, so {@link #credit} lets them borrow. The expiry task
 * has the same restriction, so the cursor tracks the earliest expiration time to know when a read is worth the memory.
 *
 * <h2>Invariants</h2>
 * <ol>
 * <li>The cache is never disabled early if that would reorder or skip messages ({@link #mustStopCache}).
 * <li>The extra duplicate check never leaves a new ID in the audit, because that ID would make the later store read
 *     reject the message as a duplicate.
 * <li>{@link #peek} retains no message, and leaves the store's read position at the start of the queue.
 * <li>The cursor's monitor guards all fields. Producer threads hold it to add a message, and the dispatch, expiry and
 *     JMX threads hold it throughout a store read.
 * </ol>
 */
abstract class QueueStorePrefetchHeadroomMethods extends QueueStorePrefetchMethods implements HeadroomCursor {
    /** The percentage of the broker's memory limit above which memory is kept free for producers. */
    private static final int HEADROOM_THRESHOLD = 98;
    /**
     * The percentage of the broker's memory limit up to which the expiry task may read when a message has expired and
     * the queue cannot borrow. The task keeps unexpired messages in memory, so a threshold of 100 would block
     * producers.
     */
    private static final int EXPIRY_THRESHOLD = 99;

    /**
     * The result that {@link #hasSpace} must return while {@link #tryAddMessageLast} runs ActiveMQ's code, and null at
     * other times. False makes ActiveMQ disable the cache. Fixing the result also keeps ActiveMQ from reaching a
     * different decision than this template when another thread changes the memory usage in between.
     */
    private Boolean mayCacheMessage;
    /**
     * The total size of the messages that stock ActiveMQ would have cached since this template disabled the cache. The
     * total is reset to 0 as soon as a sent message is cached. It is also reset by a message that stock ActiveMQ would
     * not have cached.
     */
    private long uncachedBytes;
    /**
     * The earliest expiration time, in epoch milliseconds, among the messages added or read since the cursor was last
     * empty, or 0 if none of them expires.
     */
    private long earliestExpiration;
    /**
     * Whether the store's read position is at the start of the queue and nothing has been read yet, as after a restart.
     * The cursor then does not know when the stored messages expire.
     */
    private boolean isStoreUnread;
    /** True during {@link #peek}, when messages from the store are inspected and then discarded. */
    private boolean isPeeking;
    /** The total size of the messages that the current {@link #peek} has inspected. */
    private long peekedBytes;

    abstract void originalSetBatch(MessageId position) throws Exception;

    /**
     * Estimates whether stock ActiveMQ would have had memory for {@code bytes} of additional messages, either in the
     * headroom or in the memory that is free now.
     */
    private boolean wouldFitWithoutAgent(long bytes) {
        return bytes < sharedMemory().getLimit() / 100 * (FULL_THRESHOLD - HEADROOM_THRESHOLD)
                || sharedMemory().hasRoom(FULL_THRESHOLD, bytes);
    }

    // ---- The cache

    @Override
    public boolean hasSpace() {
        // Other threads call this method from toString() when they log, without holding the cursor's monitor. They must
        // ignore mayCacheMessage, which applies only to the thread that is adding a message and may become null at any
        // moment.
        return Thread.holdsLock(this) && mayCacheMessage != null ? mayCacheMessage : super.hasSpace();
    }

    /**
     * Returns whether the cache must be disabled because this queue has no consumers and {@code message} would take the
     * broker's usage into the headroom. A message with a positive reference count is already included in the usage.
     */
    private boolean mustStopCache(Message message) {
        // A prioritized queue keeps its cache, because KahaDB does not sort by all ten priorities. A cache that lacks a
        // recovered XA message also stays enabled, because reads would resume after the last cached message and skip
        // the XA message.
        if (!pagedQueue().isIdle() || prioritizedMessages || hasGapInCache()) {
            return false;
        }
        Gauge shared = sharedMemory();
        return shared != null
                && !shared.hasRoom(HEADROOM_THRESHOLD, message.getReferenceCount() > 0 ? 0 : message.getSize());
    }

    @Override
    public synchronized boolean isCacheOffEarly() {
        return !cacheEnabled && uncachedBytes > 0;
    }

    /**
     * Adds a sent message, and disables the cache if caching the message would use the headroom. Returns false if the
     * message was dropped as a duplicate.
     */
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

    /**
     * Checks a message that bypasses the cache against the duplicate audit, as stock ActiveMQ would have done when
     * caching it. Returns true if the message is a duplicate, after ActiveMQ has removed it from the store.
     */
    private boolean dropIfDuplicate(Message message) throws Exception {
        if (!cacheEnabled && isStoredAsynchronously(message)) {
            // The store hides a synchronously written message from reads until the cursor has been told of it, but does
            // not hide an asynchronously written one. Another thread's read may therefore have recorded this message's
            // ID already, and the audit would mistake the only copy for a duplicate.
            return false;
        }
        if (isNewToAudit(message.getMessageId())) {
            return false;
        }
        if (recordUniqueId(message.getMessageId())) {
            // Remove the ID again, or the store read that loads this message would reject it as a duplicate.
            rollback(message.getMessageId());
            return false;
        }
        // The audit rejects the message again here, so ActiveMQ lists it for removal instead of caching it.
        recoverMessage(message, true);
        dealWithDuplicates();
        return true;
    }

    /**
     * Returns true if {@code id} is certainly new to the duplicate audit. This check does not record the ID. The audit
     * is bounded, so recording a new producer or a higher sequence number could evict older entries, which a rollback
     * would not restore.
     */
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
        return sharedMemory().isProducersTurn() ? tryRead(newPage(HEADROOM_THRESHOLD, averageBytes(), credit()))
                : super.tryReadNextPage();
    }

    /**
     * Extends the borrowing rules, so that a queue without consumers may borrow for browsing. With the cache disabled
     * early, a browser would otherwise miss messages that stock ActiveMQ would have had in memory.
     */
    @Override
    Credit credit() {
        Credit credit = super.credit();
        return credit == Credit.NONE ? Credit.BROWSE : credit;
    }

    /** Returns the average size of the queue's stored messages, or 0 if the store does not report sizes. */
    private long averageBytes() {
        return messageSize() / Math.max(size, queue.getPendingMessageCount());
    }

    // ---- Expiry

    /**
     * Reads a page for the expiry task of a queue without consumers, and returns false if there is no memory for the
     * read. The task keeps every unexpired message that it loads, so it gets extra memory only if a message is known to
     * have expired. In that case, the task first tries to borrow, and falls back to using part of the headroom.
     */
    private boolean tryReadForExpiry() throws Exception {
        long averageBytes = averageBytes();
        // After a restart, the expiration times are unknown. If a whole page does not fit below the threshold, look up
        // the times without keeping the messages.
        if (isStoreUnread && !cacheEnabled
                && !newPage(HEADROOM_THRESHOLD, averageBytes * Math.min(size, maxBatchSize), Credit.NONE).tryBegin()) {
            peek();
        }
        boolean hasExpiredMessage = earliestExpiration > 0 && earliestExpiration < System.currentTimeMillis();
        if (tryRead(newPage(HEADROOM_THRESHOLD, averageBytes, hasExpiredMessage ? Credit.REMOVAL : Credit.NONE))
                || hasExpiredMessage && tryRead(newPage(EXPIRY_THRESHOLD, averageBytes, Credit.NONE))) {
            return true;
        }
        ((HeadroomQueue) queue).onExpiryLimited();
        return false;
    }

    private void noteExpiration(Message message) {
        long expiration = message.getExpiration();
        if (size == 0 || earliestExpiration == 0 || expiration > 0 && expiration < earliestExpiration) {
            earliestExpiration = expiration;
        }
    }

    /**
     * Scans the store's first page for expiration times without keeping any message, and then rewinds the store. The
     * scan stops about where stock ActiveMQ would have run out of memory. Call this only while {@link #isStoreUnread}
     * is true, because rewinding would otherwise make the store return messages twice.
     */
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
            // getSize() includes a per-message overhead that is configured on the destination.
            message.setRegionDestination(queue);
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
