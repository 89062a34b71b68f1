package org.queuecore;

/**
 * A request for which no thread blocks: a {@link Notice} or an {@link AdmissionRequest}. The dispatcher of
 * {@link Notices} acts on its outcome by calling the methods below, which must neither block nor run application code.
 * If one of them fails for lack of heap, a later {@link #poll} makes up for it.
 */
abstract class AsyncRequest extends Request {
    /**
     * The next older entry in the lock-free stack {@code Notices.ENDED}. The compare-and-set that pushes this request
     * publishes the link to the dispatcher thread.
     */
    AsyncRequest next;
    /**
     * The {@code nanoTime} at which the request times out, and a number that orders requests with equal deadlines. The
     * number is 0 if there is no deadline. The monitor of {@code Notices} guards both.
     */
    long deadline;
    long timerNumber;

    @Override
    final void wakeOwner() {
        Notices.pushEnded(this);
    }

    /** Passes the request on to a pool thread, after the native library has reported its outcome. */
    abstract void handOver();

    /** Called about once per second while the request is pending, to recover from a missed wake-up. */
    abstract void poll();

    /** Called at most once, when the deadline has passed. */
    void timeOut() {
    }
}
