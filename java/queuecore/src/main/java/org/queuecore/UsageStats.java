package org.queuecore;

import java.time.Duration;
import java.time.temporal.ChronoUnit;

/** The statistics of a {@link UsageTracker} at one moment, and why its producers wait. */
public final class UsageStats {
    /** The bytes in use. */
    public final long usage;
    /** The limit in bytes; 0 if there is none. */
    public final long limit;
    /** Requests that wait for space now, here or below. */
    public final long waiting;
    /** Requests that have waited until now. */
    public final long waits;
    /** How long all of these have waited together. */
    public final Duration waited;
    /** The size of the oldest request that waits; 0 without any. */
    public final long oldestBytes;
    /** How long that request has waited. */
    public final Duration oldestAge;
    /** Free bytes that the tracker holds for its first request in line. */
    public final long heldBytes;
    /** Attempts that the tracker or a parent has refused. A call that goes on to wait makes two. */
    public final long refusals;

    UsageStats(long tracker) {
        long[] numbers = new long[Slots.Stats.LENGTH];
        Native.stats(tracker, numbers);
        usage = numbers[Slots.Stats.USAGE];
        limit = numbers[Slots.Stats.LIMIT];
        waiting = numbers[Slots.Stats.WAITING];
        waits = numbers[Slots.Stats.WAITS];
        waited = Duration.of(numbers[Slots.Stats.WAITED_MICROSECONDS], ChronoUnit.MICROS);
        oldestBytes = numbers[Slots.Stats.OLDEST_BYTES];
        oldestAge = Duration.of(numbers[Slots.Stats.OLDEST_AGE_MICROSECONDS], ChronoUnit.MICROS);
        heldBytes = numbers[Slots.Stats.HELD_BYTES];
        refusals = numbers[Slots.Stats.REFUSALS];
    }

    /**
     * Returns all fields with their names, for a log.
     *
     * @return one line, whose format may change
     */
    @Override
    public String toString() {
        return "UsageStats[usage=" + usage + ", limit=" + limit + ", waiting=" + waiting + ", waits=" + waits + ", waited=" + waited
                + ", oldestBytes=" + oldestBytes + ", oldestAge=" + oldestAge + ", heldBytes=" + heldBytes + ", refusals=" + refusals
                + "]";
    }
}
