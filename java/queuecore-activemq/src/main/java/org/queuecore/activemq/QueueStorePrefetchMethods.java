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
 * The template that both paging modes apply to {@code QueueStorePrefetch}, a queue's store cursor, so that consumers
 * keep receiving messages at the broker's memory limit.
 *
 * <p>ActiveMQ's cursor caches sent messages in {@code batchList} until memory runs short. It then disables the cache,
 * and refills the list from the store one page at a time. Those reads depend on the whole broker's memory usage: above
 * 90 %, KahaDB returns one message per read and JDBC none, and at 100 % no read starts. Queues that hold on to memory
 * can therefore stall all others.
 *
 * <p>The patched cursor asks a {@link Page} whether a read may start and continue. Reads fill whole pages above 90 %,
 * and borrow from the reserve pool when no memory is free ({@link Loan}). If the queue cannot borrow either,
 * {@link Retry} wakes the queue once a read is possible. Reads now happen earlier than in stock ActiveMQ, when messages
 * that went through the cache may still be in the store. The cursor skips those messages ({@link CachedMessages}).
 *
 * <h2>Invariants</h2>
 * <ol>
 * <li>ActiveMQ alone decides which messages are cached, checked for duplicates and expired.
 * <li>No message is evicted, because ActiveMQ treats a message that it reads twice as a duplicate and deletes it from
 *     the store.
 * <li>A loaded message is charged either to the queue's memory or to its loan, never to both.
 * </ol>
 *
 * <h2>Locking</h2>
 * The cursor's monitor guards all mutable fields. Producer threads hold it to add a message. The dispatch, expiry and
 * JMX threads hold it throughout a store read, during which the store calls {@link #canRecoveryNextMessage} and
 * {@link #recoverMessage} on the same thread. The lock order for a read is the cursor's monitor, the reserve pool's
 * monitor if {@link #tryRead} needs it, and then the store's locks.
 */
abstract class QueueStorePrefetchMethods extends AbstractStoreCursor {
    /** The percentage of the broker's memory limit at which reads normally start to borrow. */
    static final int FULL_THRESHOLD = 100;
    /**
     * The percentage of the broker's memory limit at which reads from JDBC start to borrow. Stock ActiveMQ reads
     * nothing from JDBC above 90 %, which leaves the remaining memory to producers, and paging must not take it away.
     */
    private static final int JDBC_THRESHOLD = 91;

    // These three fields already exist in ActiveMQ's class, and are declared here only for the compiler.
    MessageStore store;
    Queue queue;
    private Broker broker;

    private CachedMessages cachedMessages;
    /**
     * The size that the cursor will have once the queue's current page-in has taken all the messages that it requested.
     * A read that exceeds ActiveMQ's own limits stops when only this many messages remain unloaded.
     */
    private int sizeAfterPageIn;
    /** The queue's account in the reserve pool. The first read creates both the loan and {@link #retry}. */
    private Loan loan;
    private Retry retry;
    /** The memory policy of the read in progress, or null between reads. */
    private Page page;
    /** Whether the read in progress has received a message from the store, not counting skipped ones. */
    private boolean hasLoadedMessage;
    /** Whether the cursor skipped a previously cached message during the latest call to the store. */
    private boolean hasSkippedCached;
    /** Whether the read in progress has borrowed, or continued where stock ActiveMQ would have stopped. */
    private boolean hasHelped;

    QueueStorePrefetchMethods() {
        super(null);
    }

    abstract void originalDoFillBatch() throws Exception;

    abstract void originalResetBatch();

    abstract void dealWithDuplicates();

    /**
     * Returns the broker's memory usage, which all destinations share, or null if paging does not apply. In particular,
     * a non-persistent broker has nothing to page, because all its messages are in memory anyway.
     */
    final Gauge sharedMemory() {
        MemoryUsage parent = queue.getMemoryUsage().getParent();
        return parent instanceof Gauge && broker != null && broker.getBrokerService().isPersistent() ? (Gauge) parent : null;
    }

    final PagedQueue pagedQueue() {
        return (PagedQueue) queue;
    }

    // ---- Tracking which messages were cached

    /**
     * Starts an empty record of cached messages. {@link Feature} also appends a call to this method, by name, to the
     * cursor's constructor, because a template cannot have field initializers.
     */
    final void forgetCachedMessages() {
        cachedMessages = new CachedMessages();
    }

    /** Adds a sent message as ActiveMQ does, and records whether it was cached, so that reads know what to skip. */
    @Override
    public synchronized boolean tryAddMessageLast(MessageReference node, long wait) throws Exception {
        if (!super.tryAddMessageLast(node, wait)) {
            return false;
        }
        Message message = node.getMessage();
        // Being in batchList does not prove that this message was cached. The list compares IDs, so with the cache
        // disabled it can match the original of a resent message, or a copy that a store read has already loaded.
        if (!cacheEnabled || !batchList.contains(node)) {
            awaitStore(message);
            cachedMessages.addUncached(message.getMessageId().getFutureOrSequenceLong());
        } else if (!hasGapInCache()) {
            cachedMessages.addCached(message.getMessageId()::getFutureOrSequenceLong, isStoredAsynchronously(message));
        }
        return true;
    }

    /**
     * Returns whether the cache is enabled but lacks some of the cursor's messages. This happens when a recovered XA
     * transaction commits, because its messages go only to the store.
     */
    final boolean hasGapInCache() {
        return cacheEnabled && size > batchList.size();
    }

    /**
     * Counts a message that a recovered XA transaction has committed. ActiveMQ passes a placeholder without a sequence
     * number, so the real message could lie within a range recorded as cached. The record is therefore discarded, to
     * keep reads from skipping the message.
     */
    @Override
    public synchronized void addMessageFirst(MessageReference node) throws Exception {
        super.addMessageFirst(node);
        if (hasGapInCache()) {
            forgetCachedMessages();
        }
    }

    /**
     * Rewinds the store to the start of the queue. ActiveMQ does this when it discards its cache, so reads must no
     * longer skip the messages that were cached.
     */
    @Override
    protected void resetBatch() {
        originalResetBatch();
        forgetCachedMessages();
    }

    /**
     * Blocks the producer's thread until an uncached message's asynchronous write completes. Otherwise the dispatch
     * thread's next read could overtake the write and miss the message. ActiveMQ itself waits only since versions
     * 5.18.7 and 6.1.5.
     */
    private static void awaitStore(Message message) {
        Object write = message.getMessageId().getFutureOrSequenceLong();
        if (isStoredAsynchronously(message) && write instanceof Future) {
            try {
                ((Future<?>) write).get();
            } catch (ExecutionException | CancellationException e) {
                // If the producer expects a reply, Queue.send waits for the same future and reports a failed write.
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /**
     * Returns whether KahaDB has flagged the message as written asynchronously, for which it reuses the obsolete
     * {@code recievedByDFBridge} field. The flag is stored with the message, so a copied or forwarded message stays
     * flagged even if the copy is written synchronously.
     */
    static boolean isStoredAsynchronously(Message message) {
        return message.isRecievedByDFBridge();
    }

    // ---- Reads

    /** Records how many messages the queue is about to take. ActiveMQ calls this at the start of each page-in. */
    @Override
    public synchronized void setMaxBatchSize(int messages) {
        super.setMaxBatchSize(messages);
        sizeAfterPageIn = Math.max(size - messages, 0);
    }

    /**
     * Reads the next page from the store, or schedules a retry if the queue can neither use the broker's memory nor
     * borrow. ActiveMQ calls this with the cursor's monitor held, when {@code batchList} is empty and a backlog exists.
     */
    @Override
    protected void doFillBatch() throws Exception {
        Gauge shared = sharedMemory();
        if (shared == null) {
            originalDoFillBatch();
            return;
        }
        if (((Gauge) queue.getMemoryUsage()).hasReached(memoryUsageHighWaterMark)) {
            // Stock ActiveMQ also stops at the queue's own high-water mark. No retry is needed, because ActiveMQ wakes
            // a queue when its own usage falls.
            return;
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

    /** Reads a page under this paging mode's rules. Returns false, without reading, if no memory is available. */
    boolean tryReadNextPage() throws Exception {
        return tryRead(newPage(FULL_THRESHOLD, 0, credit()));
    }

    /**
     * Returns how much the calling thread's read may borrow. A queue without consumers may not borrow for browsing or
     * expiry: both leave messages in memory, which would tie up the reserve pool indefinitely.
     */
    Credit credit() {
        if (!pagedQueue().isIdle()) {
            return Credit.CONSUMER;
        }
        return pagedQueue().isPagingIn() ? Credit.NONE : Credit.REMOVAL;
    }

    private void scheduleRetry() {
        retry.schedule(newPage(FULL_THRESHOLD, 0, Credit.CONSUMER));
    }

    /**
     * Creates the memory policy for a read that borrows once {@code messageBytes} no longer fit below {@code threshold}
     * percent of the broker's limit. A JDBC store always uses {@link #JDBC_THRESHOLD} instead.
     */
    final Page newPage(int threshold, long messageBytes, Credit credit) {
        return new Page(sharedMemory(), isJdbc(store) ? JDBC_THRESHOLD : threshold, (Gauge) queue.getMemoryUsage(),
                memoryUsageHighWaterMark, loan, messageBytes, credit);
    }

    /** Recognizes a JDBC store by its class name, because the JDBC module may be missing from the class path. */
    private static boolean isJdbc(MessageStore store) {
        return store instanceof ProxyMessageStore ? isJdbc(((ProxyMessageStore) store).getDelegate())
                : store.getClass().getName().contains("JDBC");
    }

    /** Reads from the store as far as {@code next} allows. Returns false if there is no memory to start the read. */
    final boolean tryRead(Page next) throws Exception {
        if (!next.tryBegin()) {
            return false;
        }
        // Reads with a strict memory bound run one at a time per broker, under the reserve pool's monitor, and repeat
        // tryBegin() while holding it. Otherwise the threads of many queues could all see the same free bytes and load
        // a message each. Other reads only re-enter the cursor's monitor, so that a slow store does not delay other
        // queues.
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

    /** Reads a page, and moves on to the next one as long as the store returns only previously cached messages. */
    private void readStore() throws Exception {
        hasLoadedMessage = false;
        do {
            hasSkippedCached = false;
            store.recoverNextMessages(maxBatchSize, this);
        } while (hasSkippedCached && batchList.isEmpty());
    }

    /** Tells the store whether to load another message. Stock ActiveMQ refuses above 90 % of the broker's limit. */
    @Override
    public boolean canRecoveryNextMessage() {
        boolean activeMqAllows = super.canRecoveryNextMessage();
        if (page == null) {
            return activeMqAllows;
        }
        if (!hasLoadedMessage) {
            // JDBC calls this method before loading each message. KahaDB calls it afterwards, and so reaches this
            // branch only after a skipped message. During a JDBC query, other queues' threads may have used up the
            // memory that was free when the query started. The read then returns nothing, and must be retried.
            boolean begins = activeMqAllows || page.isBorrowing() || hasSkippedCached;
            if (!begins) {
                scheduleRetry();
            }
            return begins;
        }
        boolean continues = page.continues(activeMqAllows, size - batchList.size() > sizeAfterPageIn);
        hasHelped |= continues && !activeMqAllows;
        return continues;
    }

    /**
     * Accepts a message from the store or from a send, and returns whether it was added to the cursor. During a store
     * read, previously cached messages are skipped, and borrowed ones are charged to the loan instead of the queue.
     */
    @Override
    public synchronized boolean recoverMessage(Message message, boolean isCached) throws Exception {
        if (page == null) {
            return super.recoverMessage(message, isCached);
        }
        if (cachedMessages.wasCached(message.getMessageId().getFutureOrSequenceLong(), isStoredAsynchronously(message))) {
            hasSkippedCached = true;
            return false;
        }
        hasLoadedMessage = true;
        if (page.isBorrowing() && message.getMemoryUsage() == null) {
            message.setMemoryUsage((MemoryUsage) loan.account);
            hasHelped = true;
        }
        return super.recoverMessage(message, isCached);
    }
}
