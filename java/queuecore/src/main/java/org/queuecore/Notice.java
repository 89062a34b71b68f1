package org.queuecore;

import java.util.concurrent.CompletableFuture;

/** A request that completes a future when a tracker is below a percentage. */
final class Notice extends Request implements Runnable {
    final CompletableFuture<Void> future = new CompletableFuture<>();
    private final UsageTracker tracker;
    private final int percent;
    /** The one below it on the stack of {@link Notices}. */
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
     * Also true if a thread has freed the memory, and had no stack left to tell the native tracker; or if that was closed just before
     * the request.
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
