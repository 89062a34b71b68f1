package org.queuecore;

/**
 * Reads and changes one level of a native tracker, as the Rust module {@code queuecore::usage::layout} describes it. The caller
 * keeps the tracker alive.
 *
 * <p>The JIT compiler inlines 15 calls deep, and {@code java.lang.foreign} takes 9 of them. So the usual paths call
 * {@link Memory} directly: one more method in between would turn each access into several calls.
 */
final class Counter {
    private static final int SHARDS = Native.layout(Slots.Layout.SHARDS);
    private static final int MASK = Native.layout(Slots.Layout.MASK);
    private static final int SHARD_STRIDE = Native.layout(Slots.Layout.SHARD_STRIDE);
    private static final int TOTAL = Native.layout(Slots.Layout.TOTAL);
    private static final int HIGH = Native.layout(Slots.Layout.HIGH);
    private static final int LOW = Native.layout(Slots.Layout.LOW);
    private static final int UNIT = Native.layout(Slots.Layout.UNIT);
    private static final int LIMIT = Native.layout(Slots.Layout.LIMIT);
    private static final int PERCENT = Native.layout(Slots.Layout.PERCENT);
    /** In units. */
    private static final int CAPACITY = Native.layout(Slots.Layout.CAPACITY);
    private static final int LARGEST_CHANGE = Native.layout(Slots.Layout.LARGEST_CHANGE);
    private static final int COUNTDOWN = Native.layout(Slots.Layout.COUNTDOWN);
    private static final int PERCENTS = Native.layout(Slots.Layout.PERCENTS);
    private static final int EPOCH = Native.layout(Slots.Layout.EPOCH);
    private static final int THRESHOLDS = Native.layout(Slots.Layout.MARKS);

    /** The JVM compiles a method handle anew at about its 128th call. */
    private static final int WARM_UP_CALLS = 200;

    static {
        // That compilation needs heap and much stack. In a later count it could fail between two levels, and leave them apart.
        long scratch = Native.create();
        if (scratch != 0) {
            for (int call = 0; call < WARM_UP_CALLS; call++) {
                Memory.setInt(scratch + COUNTDOWN, Memory.getInt(scratch + COUNTDOWN));
                Memory.compareAndSetLong(scratch + TOTAL, Memory.getLong(scratch + TOTAL), Memory.getAndAddLong(scratch + TOTAL, 0));
            }
            Native.free(scratch);
        }
    }

    final long address;
    final Counter parent;
    /** The limit, for {@link #add}. */
    private volatile long limitCopy = Long.MAX_VALUE;
    /**
     * Until this is set, the usage has never reached the limit, and {@link #isFull} reads no native memory. A call that gets there
     * sets it before it returns. So does, in advance, whatever lets the library change the usage: a reservation, or a child.
     */
    private volatile boolean mayBeFull;

    Counter(long address, Counter parent) {
        this.address = address;
        this.parent = parent;
    }

    void setMayBeFull() {
        // No write if nothing changes: each count reads this cache line.
        if (!mayBeFull) {
            mayBeFull = true;
        }
    }

    /** One thread at a time; 0 is no limit. */
    void setLimit(long bytes) {
        // Before the check. A thread in `add` that still compares with the old limit has counted by now, so the check sees its bytes.
        limitCopy = bytes == 0 ? Long.MAX_VALUE : bytes;
        Native.setLimit(address, bytes);
        if (Memory.getLong(address + TOTAL) >= limitCopy) {
            setMayBeFull();
        }
    }

    /** Returns whether the percentage has changed. It throws nothing once the bytes are counted. */
    boolean add(long bytes) {
        long tracker = Memory.aligned(address);
        long unit = Memory.getLong(tracker + UNIT);
        boolean suitsShard = unit != 0 && bytes < unit * LARGEST_CHANGE && bytes > -unit * LARGEST_CHANGE;
        if (suitsShard) {
            // The number of shards minus 1 is one byte.
            int mask = Memory.getInt(tracker + (MASK & ~3)) >>> 8 * (MASK & 3) & 0xff;
            long shard = Memory.aligned(Memory.getLong(tracker + SHARDS) + (Processors.current() & mask) * (long) SHARD_STRIDE);
            long old = Memory.getLong(shard);
            long precharge = old - bytes;
            if (precharge >= 0 && precharge <= unit * CAPACITY && Memory.compareAndSetLong(shard, old, precharge)) {
                // Otherwise the library may have emptied the shard just before.
                try {
                    return Memory.getLong(tracker + UNIT) != unit && Native.checkWords(tracker);
                } catch (VirtualMachineError e) {
                    return false;
                }
            }
        }
        long total = Memory.getAndAddLong(tracker + TOTAL, bytes) + bytes;
        // Credit in the shards never reaches the limit, so only this path can.
        if (total >= limitCopy && !mayBeFull) {
            mayBeFull = true;
        }
        try {
            // `high` first, since it changes last.
            long high = Memory.getLong(tracker + HIGH);
            long low = Memory.getLong(tracker + LOW);
            int countdown = Memory.getInt(tracker + COUNTDOWN);
            if (total >= low && total < high && !suitsShard && countdown > 0) {
                Memory.setInt(tracker + COUNTDOWN, countdown - 1);
                return false;
            }
            return follow(tracker, total, bytes);
        } catch (VirtualMachineError e) {
            // The bytes are counted here, so the parents must count them too. The total stays out of its bounds: the next
            // call serves the tracker, or else a waiting thread or the sweep of the notices does.
            return false;
        }
    }

    private static boolean follow(long tracker, long total, long bytes) {
        int cpu = Native.follow(tracker, total, bytes, false);
        boolean hasChanged = cpu < 0;
        Processors.setCurrent(hasChanged ? ~cpu : cpu);
        return hasChanged;
    }

    boolean isFull() {
        if (!mayBeFull) {
            return false;
        }
        long tracker = Memory.aligned(address);
        return (Memory.getInt(tracker + PERCENT) & 1) == 0 && Memory.getLong(tracker + TOTAL) >= Memory.getLong(tracker + LIMIT);
    }

    boolean isBelow(int percent) {
        long tracker = Memory.aligned(address);
        long percentRange = Memory.getLong(tracker + PERCENTS);
        if (percent > (percentRange & 0xffffffffL)) {
            return true;
        }
        if (percent <= percentRange >> 32) {
            return false;
        }
        long usage = percent < 128 ? exactUsage(tracker, percent) : -1;
        long limit = limit();
        return limit == 0 || (usage < 0 ? Native.isBelow(tracker, percent) : usage * 100 < limit * percent);
    }

    /** The step is the tracker's, which Java cannot read here. */
    int percent(int step) {
        long tracker = Memory.aligned(address);
        int percent = Memory.getInt(tracker + PERCENT) >> 1;
        if (percent >= 0) {
            return percent;
        }
        long usage = step == 1 ? exactUsage(tracker, 0) : -1;
        if (usage < 0) {
            return Native.percent(tracker);
        }
        long limit = limit();
        return limit == 0 ? 0 : (int) Math.min(usage * 100 / limit, Integer.MAX_VALUE / 2);
    }

    /** Returns 0 if there is none. */
    long limit() {
        long bytes = Memory.getLong(Memory.aligned(address) + LIMIT);
        return bytes > UsageTracker.MAX_BYTES ? 0 : bytes;
    }

    /** The usage, for a question about a threshold, or 0 for the percentage itself. Negative if the library has to answer. */
    private static long exactUsage(long tracker, int threshold) {
        int epoch = Memory.getInt(tracker + EPOCH);
        long total = Memory.getLong(tracker + TOTAL);
        boolean isRegistered = threshold >= 100 || (Memory.getLong(tracker + THRESHOLDS + threshold / 64 * 8) >>> threshold & 1) == 1;
        boolean isExact = (epoch & 1) == 0 && Memory.getInt(tracker + EPOCH) == epoch;
        return isRegistered && isExact && total <= UsageTracker.MAX_BYTES ? Math.max(total, 0) : -1;
    }
}
