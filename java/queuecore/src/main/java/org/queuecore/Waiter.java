package org.queuecore;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/** A thread that waits in Java, while its request is queued in the native tracker. */
final class Waiter extends Request {
    /** The thread watches the clock for the tracker: often at first, then seldom. */
    private static final long FIRST_TICK = TimeUnit.MILLISECONDS.toNanos(10);
    private static final long LONGEST_TICK = TimeUnit.SECONDS.toNanos(1);

    private final Thread thread = Thread.currentThread();

    @Override
    void wakeOwner() {
        LockSupport.unpark(thread);
    }

    /** Returns whether the bytes are reserved. The caller keeps the tracker alive. */
    boolean reserve(UsageTracker owner, long tracker, long bytes, boolean admits, long nanoseconds) throws InterruptedException {
        long deadline = System.nanoTime() + nanoseconds;
        // No request has this ticket. The first call of a native method needs memory, which the real one may not get.
        Native.cancel(tracker, GRANTED);
        Native.tick(tracker);
        long ticket = checked(admits ? Native.admitAsync(tracker, bytes, this) : Native.reserveAsync(tracker, bytes, this));
        if (ticket == GRANTED || ticket == REFUSED) {
            return ticket == GRANTED;
        }
        try {
            sleep(owner, tracker, deadline);
        } catch (Throwable e) {
            if (finish(tracker, ticket)) {
                owner.decrease(bytes);
            }
            throw e;
        }
        // If the bytes came first, the caller has to know, and the thread stays interrupted.
        if (!finish(tracker, ticket) && Thread.interrupted()) {
            throw new InterruptedException();
        }
        return isReserved;
    }

    private void sleep(UsageTracker owner, long tracker, long deadline) {
        for (long tick = FIRST_TICK; !hasEnded && !thread.isInterrupted(); tick = Math.min(tick + tick / 4, LONGEST_TICK)) {
            long left = deadline - System.nanoTime();
            // Another thread may have closed the tracker just before this request was made, and so not have ended it.
            if (left <= 0 || owner.isClosed()) {
                return;
            }
            LockSupport.parkNanos(this, Math.min(tick, left));
            if (!hasEnded) {
                Native.tick(tracker);
            }
        }
    }

    /** Ends the request, unless it has ended. Returns whether the bytes are reserved. */
    private boolean finish(long tracker, long ticket) {
        return (hasEnded || !Native.cancel(tracker, ticket)) && isReserved;
    }
}
