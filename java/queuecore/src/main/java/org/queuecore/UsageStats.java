package org.queuecore;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.TimeUnit;
import javax.management.ConstructorParameters;

/**
 * A snapshot of a tracker's usage and of the requests that wait for space, as returned by {@link UsageTracker#stats}. A
 * request is a call of {@code reserve}, {@code admit} or {@code admitAsync}; {@code whenBelow} futures are not included.
 *
 * <p>Instances are immutable, so any thread may use them. The values are not sampled in one atomic step, and can
 * disagree slightly if other threads were using the tracker. Each value is both a field and a getter, so that an MXBean
 * can return this class as an attribute.
 */
public final class UsageStats {
    /** The bytes in use in the tracker and its descendants. */
    public final long usage;
    /** The tracker's own limit in bytes, or 0 if it is unlimited. */
    public final long limit;
    /** The number of requests that are waiting for space in the tracker or its descendants. */
    public final long waiting;
    /** The cumulative number of finished waits for space in the tracker and its descendants, successful or not. */
    public final long waits;
    /** The total duration of the finished waits that {@link #waits} counts. Waits in progress are not included. */
    public final Duration waited;
    /** The size in bytes of the oldest request waiting in the tracker or its descendants, or 0 if none is waiting. */
    public final long oldestBytes;
    /** The age of the oldest request waiting in the tracker or its descendants, or zero if none is waiting. */
    public final Duration oldestAge;
    /**
     * The free bytes that the tracker has set aside for its first waiting request, so that later reservations cannot
     * starve that request.
     */
    public final long heldBytes;
    /**
     * The cumulative number of refused attempts to reserve or admit bytes in the tracker or its descendants. Only
     * refusals by the tracker or an ancestor count. A call that has to wait usually counts twice, because it
     * retries before it queues. An {@code admit} that queues behind another {@code admit} counts once.
     */
    public final long refusals;
    /**
     * How often the count of the tracker or a descendant has stopped at 0, because more bytes were released than had
     * been counted. It stays 0 in a correct program, so alert on any other value.
     */
    public final long excessReleases;

    /**
     * Creates a snapshot from the given values, without validating them. JMX proxies use this constructor to rebuild an
     * attribute. To get a tracker's statistics, call {@link UsageTracker#stats} instead.
     *
     * @param usage the bytes in use in the tracker and its descendants
     * @param limit the limit in bytes, or 0 for unlimited
     * @param waiting the number of requests that are waiting for space
     * @param waits the number of finished waits
     * @param waitedMicros the total duration of the finished waits, in microseconds
     * @param oldestBytes the size of the oldest waiting request, in bytes
     * @param oldestAgeMicros the age of the oldest waiting request, in microseconds
     * @param heldBytes the free bytes that are set aside for the first waiting request
     * @param refusals the number of attempts that the tracker or an ancestor refused
     * @param excessReleases how often a count has stopped at 0
     */
    @SuppressWarnings("exports") // Only JMX reads the annotation, so callers do not need its module.
    @ConstructorParameters({"usage", "limit", "waiting", "waits", "waitedMicros", "oldestBytes", "oldestAgeMicros", "heldBytes",
            "refusals", "excessReleases"})
    public UsageStats(long usage, long limit, long waiting, long waits, long waitedMicros, long oldestBytes, long oldestAgeMicros,
            long heldBytes, long refusals, long excessReleases) {
        this.usage = usage;
        this.limit = limit;
        this.waiting = waiting;
        this.waits = waits;
        this.waited = Duration.of(waitedMicros, ChronoUnit.MICROS);
        this.oldestBytes = oldestBytes;
        this.oldestAge = Duration.of(oldestAgeMicros, ChronoUnit.MICROS);
        this.heldBytes = heldBytes;
        this.refusals = refusals;
        this.excessReleases = excessReleases;
    }

    /**
     * Takes a snapshot of the native tracker at this address. The caller must keep it valid (see {@link Lifetime}).
     */
    static UsageStats read(long tracker) {
        long[] numbers = new long[Slots.Stats.LENGTH];
        Native.stats(tracker, numbers);
        return new UsageStats(numbers[Slots.Stats.USAGE], numbers[Slots.Stats.LIMIT], numbers[Slots.Stats.WAITING],
                numbers[Slots.Stats.WAITS], numbers[Slots.Stats.WAITED_MICROSECONDS], numbers[Slots.Stats.OLDEST_BYTES],
                numbers[Slots.Stats.OLDEST_AGE_MICROSECONDS], numbers[Slots.Stats.HELD_BYTES], numbers[Slots.Stats.REFUSALS],
                numbers[Slots.Stats.EXCESS_RELEASES]);
    }

    /** Returns the snapshot of a tracker that has stopped counting, with the cumulative values from {@code numbers}. */
    static UsageStats ofClosed(long limit, long[] numbers) {
        return new UsageStats(0, limit, 0, numbers[Slots.Stats.WAITS], numbers[Slots.Stats.WAITED_MICROSECONDS], 0, 0, 0,
                numbers[Slots.Stats.REFUSALS], numbers[Slots.Stats.EXCESS_RELEASES]);
    }

    /**
     * Returns the bytes that were in use in the tracker and its descendants when the snapshot was taken.
     *
     * @return the usage in bytes, which may exceed the limit
     */
    public long getUsage() {
        return usage;
    }

    /**
     * Returns the tracker's own limit, regardless of the limits of its ancestors.
     *
     * @return the limit in bytes, or 0 if the tracker is unlimited
     */
    public long getLimit() {
        return limit;
    }

    /**
     * Returns how many requests were waiting for space in the tracker or its descendants when the snapshot was taken.
     *
     * @return the number of waiting requests
     */
    public long getWaiting() {
        return waiting;
    }

    /**
     * Returns how many waits for space have finished in the tracker and its descendants, successfully or not.
     *
     * @return the number of waits since the tracker was created, excluding those in progress
     */
    public long getWaits() {
        return waits;
    }

    /**
     * Returns the total duration of the finished waits for space in the tracker and its descendants. Divide it by
     * {@link #getWaits} to get the mean.
     *
     * @return the duration in microseconds, excluding waits in progress
     */
    public long getWaitedMicros() {
        return TimeUnit.MICROSECONDS.convert(waited);
    }

    /**
     * Returns the size of the oldest request that was waiting for space in the tracker or its descendants.
     *
     * @return the size in bytes, or 0 if no request was waiting
     */
    public long getOldestBytes() {
        return oldestBytes;
    }

    /**
     * Returns the age of the oldest request that was waiting for space in the tracker or its descendants.
     *
     * @return the age in microseconds, or 0 if no request was waiting
     */
    public long getOldestAgeMicros() {
        return TimeUnit.MICROSECONDS.convert(oldestAge);
    }

    /**
     * Returns the free bytes that the tracker had set aside for its first waiting request, so that later reservations
     * cannot starve that request. These bytes are not part of the usage.
     *
     * @return the bytes set aside, or 0 if there were none
     */
    public long getHeldBytes() {
        return heldBytes;
    }

    /**
     * Returns how many attempts to reserve or admit bytes in the tracker or its descendants were refused by the tracker
     * or an ancestor. A call that has to wait usually counts twice, because it retries before it queues.
     *
     * @return the number of refusals since the tracker was created
     */
    public long getRefusals() {
        return refusals;
    }

    /**
     * Returns how often the count of the tracker or a descendant has stopped at 0, because more bytes were released than
     * had been counted.
     *
     * @return the number since the tracker was created, which is 0 in a correct program
     */
    public long getExcessReleases() {
        return excessReleases;
    }

    /**
     * Returns the names and values of all fields, for logging.
     *
     * @return a single line, whose format may change between releases
     */
    @Override
    public String toString() {
        return "UsageStats[usage=" + usage + ", limit=" + limit + ", waiting=" + waiting + ", waits=" + waits + ", waited=" + waited
                + ", oldestBytes=" + oldestBytes + ", oldestAge=" + oldestAge + ", heldBytes=" + heldBytes + ", refusals=" + refusals
                + ", excessReleases=" + excessReleases + "]";
    }
}
