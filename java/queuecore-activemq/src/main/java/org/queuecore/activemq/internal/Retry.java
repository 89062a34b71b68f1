package org.queuecore.activemq.internal;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Wakes a queue that was refused a store read, once memory is available. Stock ActiveMQ wakes a queue when that queue's
 * own usage falls, but not when other queues release memory, so the queue could stall until its next expiry task.
 *
 * <p>A retry polls every 100 ms. Unlike a usage listener, polling adds no work to memory accounting and has no
 * notification to lose. Each queue has at most one poll scheduled. Polling stops when the queue is woken or has lost
 * its consumers; if the woken queue is refused again, it schedules another retry.
 */
public final class Retry {
    /** Runs polls directly on the JDK's shared delay thread, so a poll must never read from the store. */
    private static final Executor POLL_TIMER =
            CompletableFuture.delayedExecutor(100, TimeUnit.MILLISECONDS, Runnable::run);

    private final PagedQueue queue;
    private final AtomicBoolean isScheduled = new AtomicBoolean();

    /** Creates the retry state for {@code queue}, with no poll scheduled. Any thread may create and use it. */
    public Retry(PagedQueue queue) {
        this.queue = queue;
    }

    /**
     * Starts polling whether the {@code refused} read could start, and wakes the queue once it could. Does nothing if
     * the queue has no consumers or a poll is already scheduled. Any thread may call this method, which returns at
     * once. The timer thread takes over the page, so the caller must not use it again.
     */
    public void schedule(Page refused) {
        if (!queue.isIdle() && !isScheduled.getAndSet(true)) {
            POLL_TIMER.execute(() -> poll(refused));
        }
    }

    private void poll(Page refused) {
        // The timer thread clears the flag before it wakes the queue. Otherwise the dispatch thread could be refused
        // again, find the flag still set, and be left without a retry.
        isScheduled.set(false);
        if (refused.tryBegin()) {
            PagingEvent.QUEUE_WOKEN.record();
            queue.scheduleDispatch();
        } else {
            schedule(refused);
        }
    }
}
