package org.queuecore;

import java.util.concurrent.CompletableFuture;

/** A request that completes a future when a tracker is below a percentage. */
final class Notice {
    final CompletableFuture<Void> future = new CompletableFuture<>();

    /** The native tracker calls this, on the thread that has freed memory. Java stops no tracker, so it is always granted. */
    void end(boolean isGranted) {
        // The tracker serves nobody else until this returns, and the host's code may take locks or wait for memory.
        future.completeAsync(() -> null);
    }
}
