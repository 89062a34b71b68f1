package org.queuecore.activemq.internal;

import java.util.concurrent.TimeUnit;

/**
 * Measures the time during which at least one producer is waiting for memory. The number of waits would be meaningless:
 * ActiveMQ repeats a wait every second, waits separately for the destination's and the broker's limit, and lets many
 * producers share one callback.
 *
 * <p>The timer's monitor guards all fields, because producer, callback and JMX threads use it concurrently.
 */
public final class WaitTimer {
    private int activeWaits;
    /** The value of {@link System#nanoTime} when {@link #activeWaits} last rose from 0. */
    private long startNanos;
    /** The total length of past periods of waiting, excluding the one in progress. */
    private long completedNanos;

    /** Records the start of a wait. Any thread may call this, and each call requires exactly one {@link #end}. */
    public synchronized void begin() {
        if (activeWaits++ == 0) {
            startNanos = System.nanoTime();
        }
    }

    /**
     * Records the end of a wait, on any thread. A call without a matching {@link #begin} is not detected, and corrupts
     * the measurement.
     */
    public synchronized void end() {
        if (--activeWaits == 0) {
            completedNanos += System.nanoTime() - startNanos;
        }
    }

    /** Returns whether at least one wait is in progress. Thread-safe. */
    public synchronized boolean isRunning() {
        return activeWaits > 0;
    }

    /** Returns the total milliseconds during which any wait was in progress, up to now. Thread-safe. */
    public synchronized long millis() {
        return TimeUnit.NANOSECONDS.toMillis(completedNanos + (isRunning() ? System.nanoTime() - startNanos : 0));
    }
}
