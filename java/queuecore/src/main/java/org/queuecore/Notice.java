package org.queuecore;

import java.util.concurrent.CompletableFuture;

/** A request that completes a future when a tracker is below a percentage. */
final class Notice {
    private static final ThreadLocal<Notice> RUNNING = new ThreadLocal<>();

    final CompletableFuture<Void> future = new CompletableFuture<>();

    /** The native tracker calls this, on the thread that has freed memory. Java stops no tracker, so it is always granted. */
    void end(boolean isGranted) {
        Notice outer = RUNNING.get();
        RUNNING.set(this);
        try {
            future.complete(null);
        } finally {
            RUNNING.set(outer);
        }
    }

    /** A tracker serves one request after the other, so nobody would end a wait inside a callback. */
    static void checkMayWait() {
        if (RUNNING.get() != null) {
            throw new IllegalStateException("a callback of whenBelow must not wait for memory; use thenRunAsync");
        }
    }
}
