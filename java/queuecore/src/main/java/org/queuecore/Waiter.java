package org.queuecore;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Blocks one call of {@link UsageTracker#reserve} or {@link UsageTracker#admit}, much like a node in a
 * {@code Semaphore}'s wait queue. The request is queued in the native tracker, but the thread parks in Java, so that it
 * can be interrupted, and so that a virtual thread releases its carrier.
 *
 * <p>The wake-up cannot be lost. The granting thread sets the volatile {@code hasEnded} before it unparks the waiter,
 * and an unpark that arrives between the waiter's check and its park leaves a permit.
 *
 * <p>Invariant: the bytes stay counted only if {@link #reserve} returns true. A timeout or an interrupt can race with a
 * grant, so every exit from the wait goes through {@link #finish}, which determines the winner.
 */
final class Waiter extends Request {
    /**
     * The native tracker relies on the waiting thread to call {@link Native#tick}, which drives the timeouts that keep
     * large requests from starving. The interval between ticks backs off from this value to {@link #LONGEST_TICK}.
     */
    private static final long FIRST_TICK = TimeUnit.MILLISECONDS.toNanos(10);
    private static final long LONGEST_TICK = TimeUnit.SECONDS.toNanos(1);

    private final Thread thread = Thread.currentThread();

    @Override
    void wakeOwner() {
        LockSupport.unpark(thread);
    }

    /**
     * Queues a request, waits up to {@code nanoseconds} for it, and returns whether the bytes were counted. The request
     * behaves like {@code admit} if {@code admits} is true, and like {@code reserve} otherwise. The caller must keep
     * the owner's native address, {@code tracker}, valid (see {@link Lifetime}).
     */
    boolean reserve(UsageTracker owner, long tracker, long bytes, boolean admits, long nanoseconds) throws InterruptedException {
        long deadline = System.nanoTime() + nanoseconds;
        Native.tick(tracker);
        long ticket = checked(admits ? Native.admitAsync(tracker, bytes, this) : Native.reserveAsync(tracker, bytes, this));
        if (ticket == GRANTED || ticket == REFUSED) {
            return ticket == GRANTED;
        }
        try {
            sleep(tracker, deadline);
        } catch (Throwable e) {
            if (finish(tracker, ticket)) {
                owner.releaseGrant(bytes);
            }
            throw e;
        }
        // If the grant won a race with an interrupt, report success so that the caller knows to release the bytes, and
        // leave the thread's interrupt flag set.
        if (!finish(tracker, ticket) && Thread.interrupted()) {
            throw new InterruptedException();
        }
        return isReserved;
    }

    private void sleep(long tracker, long deadline) {
        for (long tick = FIRST_TICK; !hasEnded && !thread.isInterrupted(); tick = Math.min(tick + tick / 4, LONGEST_TICK)) {
            long left = deadline - System.nanoTime();
            if (left <= 0) {
                return;
            }
            LockSupport.parkNanos(this, Math.min(tick, left));
            if (!hasEnded) {
                Native.tick(tracker);
            }
        }
    }

    /**
     * Cancels the request if it is still waiting, and returns whether it was granted. If another thread is granting it
     * concurrently, {@link Native#cancel} waits for that thread's call to {@link #end} to finish, and then returns
     * false. As a result, {@code isReserved} has its final value when it is read here.
     */
    private boolean finish(long tracker, long ticket) {
        return (hasEnded || !Native.cancel(tracker, ticket)) && isReserved;
    }
}
