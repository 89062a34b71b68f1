package org.queuecore.activemq.internal;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.function.Supplier;

/**
 * Records which stored messages have passed through a cursor's cache, so that store reads can skip them.
 *
 * <p>When ActiveMQ disables a cache, it positions the store after the last cached message. However, KahaDB assigns a
 * sequence number only when it writes a message, and a transaction can overtake queued asynchronous writes. There may
 * then be no position that separates the cached messages from the others, so ActiveMQ reads some cached messages again.
 * If its duplicate audit recognizes such a message and the write was synchronous, ActiveMQ deletes the message from the
 * store. If the audit has forgotten the message, the cursor counts it a second time, in place of a later message. That
 * later message stays undelivered until a restart.
 *
 * <p>This class relies on one invariant: synchronous writes reach the store in the order in which the cursor receives
 * them, and so do asynchronous writes. The cached messages of each kind therefore form a range of sequence numbers, and
 * only the rare uncached message within a range has to be recorded individually.
 *
 * <p>The class is not thread-safe. Callers must hold the cursor's monitor. No method waits for the store.
 */
public final class CachedMessages {
    /** Stands in for the sequence number of a message that has not been written to the store. */
    private static final long UNKNOWN = -1;

    /**
     * The asynchronous writes of cached messages that are not yet part of a range, oldest first. Each supplier returns
     * the write's {@code Future} until KahaDB's writer thread replaces it with the sequence number.
     */
    private final Deque<Supplier<Object>> pendingWrites = new ArrayDeque<>();
    /**
     * The sequence numbers of uncached messages that lie within a cached range, or that a range may grow to include.
     */
    private final Set<Long> uncached = new HashSet<>();
    /** The lowest sequence number of any cached message. The synchronous and asynchronous ranges both start here. */
    private long firstCached = Long.MAX_VALUE;
    private long lastSynchronous = UNKNOWN;
    private long lastAsynchronous = UNKNOWN;

    /**
     * Records that a message was cached. The caller must hold the cursor's monitor.
     *
     * @param write supplies the current value of the message ID's {@code getFutureOrSequenceLong()}
     * @param isAsynchronous whether the message is written asynchronously, in which case the write may still be pending
     */
    public void addCached(Supplier<Object> write, boolean isAsynchronous) {
        if (isAsynchronous) {
            pendingWrites.add(write);
            collectCompletedWrites();
        } else {
            lastSynchronous = extend(lastSynchronous, write.get());
        }
    }

    /**
     * Records that a message was not cached, so that no read skips it. The caller must hold the cursor's monitor, and
     * must have waited for the write to complete, because a message without a sequence number is ignored.
     *
     * @param write the value of the message ID's {@code getFutureOrSequenceLong()}
     */
    public void addUncached(Object write) {
        collectCompletedWrites();
        long sequence = sequence(write);
        if (sequence != UNKNOWN
                && (sequence <= Math.max(lastSynchronous, lastAsynchronous) || !pendingWrites.isEmpty())) {
            uncached.add(sequence);
        }
    }

    /**
     * Returns whether a message that the store has returned was cached earlier, and must therefore be skipped. Call
     * this only once per message, because it consumes the record made by {@link #addUncached}. The caller must hold the
     * cursor's monitor.
     *
     * @param write the value of the message ID's {@code getFutureOrSequenceLong()}
     * @param isAsynchronous whether the message was written asynchronously
     */
    public boolean wasCached(Object write, boolean isAsynchronous) {
        collectCompletedWrites();
        long sequence = sequence(write);
        return !uncached.remove(sequence) && sequence >= firstCached
                && sequence <= (isAsynchronous ? lastAsynchronous : lastSynchronous);
    }

    private void collectCompletedWrites() {
        while (!pendingWrites.isEmpty() && isComplete(pendingWrites.peek().get())) {
            // Call the supplier again instead of reusing its result. KahaDB's writer thread may have replaced the
            // future with the sequence number after this thread fetched the future, but before isComplete checked it.
            lastAsynchronous = extend(lastAsynchronous, pendingWrites.remove().get());
        }
    }

    private static boolean isComplete(Object write) {
        return !(write instanceof Future) || ((Future<?>) write).isDone();
    }

    /** Extends the range that ends at {@code last} to include a cached message, and returns the range's new end. */
    private long extend(long last, Object write) {
        long sequence = sequence(write);
        if (sequence != UNKNOWN) {
            firstCached = Math.min(firstCached, sequence);
        }
        return Math.max(last, sequence);
    }

    private static long sequence(Object write) {
        return write instanceof Long ? (Long) write : UNKNOWN;
    }
}
