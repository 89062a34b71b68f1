package org.queuecore.activemq.internal;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Wakes a queue that was refused a read, once the read may begin. ActiveMQ wakes a queue for its own acknowledgements only.
 *
 * <p>Polling adds no work to counting, and cannot miss a change.
 */
public final class Retry {
    private static final Executor LATER = CompletableFuture.delayedExecutor(100, TimeUnit.MILLISECONDS, Runnable::run);

    private final PagedQueue queue;
    private final AtomicBoolean isScheduled = new AtomicBoolean();

    public Retry(PagedQueue queue) {
        this.queue = queue;
    }

    public void schedule(Page refused) {
        if (!queue.isIdle() && !isScheduled.getAndSet(true)) {
            LATER.execute(() -> poll(refused));
        }
    }

    private void poll(Page refused) {
        isScheduled.set(false);
        if (refused.tryBegin()) {
            PagingEvent.QUEUE_WOKEN.record();
            queue.scheduleDispatch();
        } else {
            schedule(refused);
        }
    }
}
