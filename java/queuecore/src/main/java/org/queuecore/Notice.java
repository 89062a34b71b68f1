package org.queuecore;

import java.util.concurrent.CompletableFuture;

/**
 * A low-watermark notification: the request behind one {@link UsageTracker#whenBelow} future. {@link Notices} passes
 * the notice to a pool thread, which calls {@link #run} to complete or cancel the future. Running a notice twice is
 * harmless, because a future keeps its first outcome.
 */
final class Notice extends Request implements Runnable {
    final CompletableFuture<Void> future = new CompletableFuture<>();
    /** A strong reference, which keeps the {@code Cleaner} from closing the tracker while the request is pending. */
    private final UsageTracker tracker;
    private final int percent;
    /**
     * The next older entry in the lock-free stack {@code Notices.ENDED}. The compare-and-set that pushes this notice
     * publishes the link to the dispatcher thread.
     */
    Notice next;

    Notice(UsageTracker tracker, int percent) {
        this.tracker = tracker;
        this.percent = percent;
    }

    @Override
    void wakeOwner() {
        Notices.pushEnded(this);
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
