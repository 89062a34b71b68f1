package org.queuecore;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** A thread that waits in Java, while its request is queued in the native tracker. */
final class Waiter {
    /** What {@link Native#reserveAsync} returns in place of a ticket. */
    private static final long RESERVED = 0;
    private static final long REFUSED = -1;
    private static final long NO_MEMORY = -2;

    /** The thread watches the clock for the tracker: often at first, then seldom. */
    private static final long FIRST_TICK = TimeUnit.MILLISECONDS.toNanos(10);
    private static final long LONGEST_TICK = TimeUnit.SECONDS.toNanos(1);

    private final CountDownLatch ended = new CountDownLatch(1);
    private volatile boolean isRefused;

    /** The native tracker calls this, on the thread that has freed memory or lowered a limit. */
    void end(boolean isReserved) {
        isRefused = !isReserved;
        ended.countDown();
    }

    /** Returns whether the bytes are reserved. The caller keeps the tracker alive. */
    boolean reserve(long tracker, long bytes, long nanoseconds) throws InterruptedException {
        long deadline = System.nanoTime() + nanoseconds;
        Native.tick(tracker);
        long ticket = Native.reserveAsync(tracker, bytes, this);
        if (ticket == NO_MEMORY) {
            throw new OutOfMemoryError("no native memory to wait for a UsageTracker");
        }
        if (ticket == RESERVED || ticket == REFUSED) {
            return ticket == RESERVED;
        }
        try {
            long tick = FIRST_TICK;
            for (long left = nanoseconds; left > 0; left = deadline - System.nanoTime()) {
                if (ended.await(Math.min(tick, left), TimeUnit.NANOSECONDS)) {
                    return !isRefused;
                }
                Native.tick(tracker);
                tick = Math.min(2 * tick, LONGEST_TICK);
            }
        } catch (InterruptedException e) {
            if (giveUp(tracker, ticket)) {
                throw e;
            }
            // The bytes came first, and the caller has to know.
            Thread.currentThread().interrupt();
            return true;
        }
        return !giveUp(tracker, ticket);
    }

    /** Returns false if it is too late: the bytes are reserved. */
    private boolean giveUp(long tracker, long ticket) {
        return Native.cancel(tracker, ticket) || isRefused;
    }
}
