package org.queuecore;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.TimeUnit;
import javax.management.ConstructorParameters;

/** The statistics of a {@link UsageTracker} at one moment, and why its producers wait. An MXBean can return them. */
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

    /**
     * Creates statistics from the values of their getters, as a JMX proxy does.
     *
     * @param usage the bytes in use
     * @param limit the limit
     * @param waiting how many requests wait for space now, here or below
     * @param waits how many requests have waited until now
     * @param waitedMicros the total duration of the waits that have ended
     * @param oldestBytes the size of the oldest request that waits
     * @param oldestAgeMicros the age of the oldest request that waits
     * @param heldBytes the free bytes that the tracker holds for its first request in line
     * @param refusals how many attempts the tracker or a parent has refused
     */
    @SuppressWarnings("exports") // Only JMX reads the annotation, so callers do not need its module.
    @ConstructorParameters({"usage", "limit", "waiting", "waits", "waitedMicros", "oldestBytes", "oldestAgeMicros", "heldBytes",
            "refusals"})
    public UsageStats(long usage, long limit, long waiting, long waits, long waitedMicros, long oldestBytes, long oldestAgeMicros,
            long heldBytes, long refusals) {
        this.usage = usage;
        this.limit = limit;
        this.waiting = waiting;
        this.waits = waits;
        this.waited = Duration.of(waitedMicros, ChronoUnit.MICROS);
        this.oldestBytes = oldestBytes;
        this.oldestAge = Duration.of(oldestAgeMicros, ChronoUnit.MICROS);
        this.heldBytes = heldBytes;
        this.refusals = refusals;
    }

    /** Reads the statistics of a native tracker. */
    static UsageStats read(long tracker) {
        long[] numbers = new long[Slots.Stats.LENGTH];
        Native.stats(tracker, numbers);
        return new UsageStats(numbers[Slots.Stats.USAGE], numbers[Slots.Stats.LIMIT], numbers[Slots.Stats.WAITING],
                numbers[Slots.Stats.WAITS], numbers[Slots.Stats.WAITED_MICROSECONDS], numbers[Slots.Stats.OLDEST_BYTES],
                numbers[Slots.Stats.OLDEST_AGE_MICROSECONDS], numbers[Slots.Stats.HELD_BYTES], numbers[Slots.Stats.REFUSALS]);
    }

    /**
     * Returns the bytes in use.
     *
     * @return the bytes
     */
    public long getUsage() {
        return usage;
    }

    /**
     * Returns the limit.
     *
     * @return the bytes; 0 if there is no limit
     */
    public long getLimit() {
        return limit;
    }

    /**
     * Returns how many requests wait for space now, here or below.
     *
     * @return the count
     */
    public long getWaiting() {
        return waiting;
    }

    /**
     * Returns how many requests have waited until now.
     *
     * @return the count
     */
    public long getWaits() {
        return waits;
    }

    /**
     * Returns the total duration of the waits that have ended.
     *
     * @return the microseconds
     */
    public long getWaitedMicros() {
        return TimeUnit.MICROSECONDS.convert(waited);
    }

    /**
     * Returns the size of the oldest request that waits.
     *
     * @return the bytes; 0 if no request waits
     */
    public long getOldestBytes() {
        return oldestBytes;
    }

    /**
     * Returns the age of the oldest request that waits.
     *
     * @return the microseconds; 0 if no request waits
     */
    public long getOldestAgeMicros() {
        return TimeUnit.MICROSECONDS.convert(oldestAge);
    }

    /**
     * Returns the free bytes that the tracker holds for its first request in line.
     *
     * @return the bytes
     */
    public long getHeldBytes() {
        return heldBytes;
    }

    /**
     * Returns how many attempts the tracker or a parent has refused.
     *
     * @return the count
     */
    public long getRefusals() {
        return refusals;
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
