package org.queuecore;

import java.util.concurrent.CompletableFuture;

/**
 * A low-watermark notification: the request behind one {@link UsageTracker#whenBelow} future. The dispatcher of
 * {@link Notices} passes it to a pool thread, which calls {@link #run} to complete or cancel the future. Running a
 * notification twice is harmless, because a future keeps its first outcome.
 */
final class Notice extends AsyncRequest implements Runnable {
    private static final CallbackPool POOL = new CallbackPool("queuecore-when-below", Notices.MOST_THREADS);

    final CompletableFuture<Void> future = new CompletableFuture<>();
    /** A strong reference, which keeps the {@code Cleaner} from closing the tracker while the request is pending. */
    private final UsageTracker tracker;
    private final int percent;

    Notice(UsageTracker tracker, int percent) {
        this.tracker = tracker;
        this.percent = percent;
    }

    @Override
    void handOver() {
        // Remove the request only afterwards, so that the next sweep retries it if the pool runs out of memory.
        if (Notices.isPending(this)) {
            POOL.execute(this);
            Notices.remove(this);
        }
    }

    @Override
    void poll() {
        if (isDue()) {
            handOver();
        }
    }

    /**
     * Returns whether the future should now be completed or cancelled. The dispatcher thread polls this method, which
     * checks the tracker as well as {@code hasEnded}, because the thread that released the memory or closed the
     * tracker may have overflowed its stack before it could call the library.
     */
    boolean isDue() {
        return hasEnded || tracker.isClosed() || tracker.isBelow(percent);
    }

    @Override
    public void run() {
        // Use the request's own outcome to detect a stop, because the tracker may have been restarted since.
        boolean wasStopped = hasEnded && !isReserved;
        if (wasStopped || tracker.isClosed()) {
            future.cancel(false);
        } else {
            future.complete(null);
        }
    }
}
