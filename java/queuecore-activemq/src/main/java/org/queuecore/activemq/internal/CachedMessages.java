package org.queuecore.activemq.internal;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.function.Supplier;

/**
 * Knows which of the messages in a store went through the cursor's cache, so that a read can skip them. The cursor's monitor
 * guards it.
 *
 * <p>KahaDB numbers a message when it writes it, and a transaction overtakes the asynchronous writes that wait. So when the cache
 * goes off, no position in the store need have all cached messages before it and all others after it. ActiveMQ then reads cached
 * ones again. It deletes the synchronous ones from the store as duplicates. Those that its audit has forgotten, it counts in
 * place of later messages, which stay in the store until a restart.
 *
 * <p>Each of the two kinds is written in the order in which the cursor gets it. So the cached messages of a kind are a range of
 * sequence numbers. The rare uncached message within a range is noted singly.
 */
public final class CachedMessages {
    /** The sequence number of a message that is not in the store. */
    private static final long UNKNOWN = -1;

    /** Each supplies the {@code Future} of an asynchronous write, and later its sequence number. */
    private final Deque<Supplier<Object>> openWrites = new ArrayDeque<>();
    private final Set<Long> uncached = new HashSet<>();
    private long first = Long.MAX_VALUE;
    private long lastSynchronous = UNKNOWN;
    private long lastAsynchronous = UNKNOWN;

    /** {@code write} supplies the message's {@code getFutureOrSequenceLong()}. */
    public void addCached(Supplier<Object> write, boolean isAsynchronous) {
        if (isAsynchronous) {
            openWrites.add(write);
            collectWrites();
        } else {
            lastSynchronous = extend(lastSynchronous, write.get());
        }
    }

    /** The message must be written. */
    public void addUncached(Object write) {
        collectWrites();
        long sequence = sequence(write);
        if (sequence != UNKNOWN && (sequence <= Math.max(lastSynchronous, lastAsynchronous) || !openWrites.isEmpty())) {
            uncached.add(sequence);
        }
    }

    /** Call it once for each message that a read returns. */
    public boolean wasCached(Object write, boolean isAsynchronous) {
        collectWrites();
        long sequence = sequence(write);
        return !uncached.remove(sequence) && sequence >= first && sequence <= (isAsynchronous ? lastAsynchronous : lastSynchronous);
    }

    private void collectWrites() {
        while (!openWrites.isEmpty() && hasEnded(openWrites.peek().get())) {
            // Ask again: the store's thread may have replaced the future with the number since this thread took the future.
            lastAsynchronous = extend(lastAsynchronous, openWrites.remove().get());
        }
    }

    private static boolean hasEnded(Object write) {
        return !(write instanceof Future) || ((Future<?>) write).isDone();
    }

    /** Returns the new end of a range. */
    private long extend(long last, Object write) {
        long sequence = sequence(write);
        if (sequence != UNKNOWN) {
            first = Math.min(first, sequence);
        }
        return Math.max(last, sequence);
    }

    private static long sequence(Object write) {
        return write instanceof Long ? (Long) write : UNKNOWN;
    }
}
