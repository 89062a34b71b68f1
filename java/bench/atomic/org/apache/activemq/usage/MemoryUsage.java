package org.apache.activemq.usage;

import java.util.concurrent.atomic.AtomicLong;

/**
 * Our reimplementation of ActiveMQ's pull request 2671. It has one {@code AtomicLong} per level, and a thread takes the
 * lock only if it changes the percentage. The benchmark puts this class ahead of the original on the class path.
 */
public class MemoryUsage extends Usage<MemoryUsage> {
    /** The pull request calls ActiveMQ's {@code caclPercentUsage}, which also divides by the step of the percentage. */
    private static final boolean DIVIDES_ONCE = Boolean.getBoolean("dividesOnce");

    private final AtomicLong usage = new AtomicLong();
    private volatile int percent;

    public MemoryUsage() {
        this(null, null);
    }

    public MemoryUsage(String name) {
        this(null, name);
    }

    public MemoryUsage(MemoryUsage parent, String name) {
        this(parent, name, 1);
    }

    public MemoryUsage(MemoryUsage parent, String name, float portion) {
        super(parent, name, portion);
    }

    public void increaseUsage(long value) {
        add(value);
        if (parent != null) {
            parent.increaseUsage(value);
        }
    }

    public void decreaseUsage(long value) {
        add(-value);
        if (parent != null) {
            parent.decreaseUsage(value);
        }
    }

    private void add(long value) {
        usage.addAndGet(value);
        if (caclPercentUsage() != percent) {
            publish();
        }
    }

    private void publish() {
        usageLock.writeLock().lock();
        try {
            int now;
            do {
                now = caclPercentUsage();
                setPercentUsage(now);
                percent = now;
            } while (now != caclPercentUsage());
        } finally {
            usageLock.writeLock().unlock();
        }
    }

    @Override
    protected int caclPercentUsage() {
        if (!DIVIDES_ONCE) {
            return super.caclPercentUsage();
        }
        long limit = getLimiter().getLimit();
        return limit == 0 ? 0 : (int) (usage.get() * 100 / limit);
    }

    @Override
    protected void onLimitChange() {
        super.onLimitChange();
        publish();
    }

    @Override
    public boolean isFull() {
        return parent != null && parent.isFull() || percent >= 100;
    }

    @Override
    public boolean isFull(int highWaterMark) {
        return parent != null && parent.isFull(highWaterMark) || percent >= highWaterMark;
    }

    @Override
    public int getPercentUsage() {
        return percent;
    }

    @Override
    protected long retrieveUsage() {
        return usage.get();
    }

    @Override
    public long getUsage() {
        return usage.get();
    }

    public void setPercentOfJvmHeap(int percent) {
        setLimit(Runtime.getRuntime().maxMemory() * percent / 100);
    }
}
