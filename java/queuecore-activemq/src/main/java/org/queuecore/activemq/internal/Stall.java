package org.queuecore.activemq.internal;

import java.lang.ref.WeakReference;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Wakes a queue that may not read, when the broker has free memory again or the queue has given back enough. ActiveMQ itself
 * only notices when the queue's own usage falls by a whole percent.
 *
 * <p>Invariant: while {@link #isActive}, the queue's decreases are reported here and the broker has one callback. Both are
 * set up before the usage is read, so a wake-up can come early, but cannot be lost.
 */
public final class Stall {
    /** More than any usage. */
    private static final long UNKNOWN = Long.MAX_VALUE / 2;

    private final Runnable wake;
    private final AtomicLong bytesToFree = new AtomicLong();
    private final AtomicBoolean hasCallback = new AtomicBoolean();
    /** The cursor's monitor guards it. */
    private long beginNanos;

    /** {@code wake} runs in any thread and with any lock held, so it may only schedule work. */
    public Stall(Runnable wake) {
        this.wake = wake;
    }

    /** While this is true, asking the rules again is a waste of time. Later, shares may have grown or become free. */
    public boolean isRecent() {
        return isActive() && System.nanoTime() - beginNanos < TimeUnit.SECONDS.toNanos(1);
    }

    private boolean isActive() {
        return bytesToFree.get() > 0;
    }

    /** Waits until the queue uses at most {@code resumeBytes}, or the broker is not full. One thread at a time. */
    public void begin(Gauge queue, long resumeBytes, Gauge broker) {
        beginNanos = System.nanoTime();
        bytesToFree.set(UNKNOWN);
        queue.reportDecreasesTo(this);
        onDecrease(UNKNOWN - (queue.getUsage() - resumeBytes));
        if (!hasCallback.getAndSet(true) && !broker.notifyCallbackWhenNotFull(weakCallback())) {
            onBrokerNotFull();
        }
    }

    /** A broker that stays full must not keep deleted queues alive. */
    private Runnable weakCallback() {
        WeakReference<Stall> stall = new WeakReference<>(this);
        return () -> Optional.ofNullable(stall.get()).ifPresent(Stall::onBrokerNotFull);
    }

    public void onDecrease(long bytes) {
        if (isActive() && bytesToFree.addAndGet(-bytes) <= 0) {
            wake.run();
        }
    }

    private void onBrokerNotFull() {
        hasCallback.set(false);
        if (bytesToFree.getAndSet(0) > 0) {
            PagingEvent.QUEUE_WOKEN.record();
            wake.run();
        }
    }
}
