package org.queuecore.activemq.internal;

import java.util.concurrent.TimeUnit;

/**
 * Measures the time during which at least one producer waits for memory. It does not count the waits: ActiveMQ repeats a wait at
 * each level and each second, and lets many producers share one callback.
 */
public final class WaitTimer {
    private int openWaits;
    /** When {@link #openWaits} last rose from 0. */
    private long startNanos;
    /** The total of the periods that have ended. */
    private long endedNanos;

    public synchronized void begin() {
        if (openWaits++ == 0) {
            startNanos = System.nanoTime();
        }
    }

    public synchronized void end() {
        if (--openWaits == 0) {
            endedNanos += System.nanoTime() - startNanos;
        }
    }

    public synchronized boolean isRunning() {
        return openWaits > 0;
    }

    /** Returns the total, including a wait that has not ended. */
    public synchronized long millis() {
        return TimeUnit.NANOSECONDS.toMillis(endedNanos + (isRunning() ? System.nanoTime() - startNanos : 0));
    }
}
