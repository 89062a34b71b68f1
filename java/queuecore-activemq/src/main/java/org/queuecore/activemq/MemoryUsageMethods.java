package org.queuecore.activemq;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.activemq.usage.MemoryUsage;
import org.apache.activemq.usage.Usage;
import org.apache.activemq.usage.UsageCapacity;
import org.apache.activemq.usage.UsageListener;
import org.queuecore.UsageTracker;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.HighUsageListener;
import org.queuecore.activemq.internal.WaitTimer;

/**
 * The methods that the agent puts into ActiveMQ's {@code MemoryUsage}, in place of those that lock to count.
 *
 * <p>Waiting, callbacks and listeners remain ActiveMQ's own. They depend on the field {@code percentUsage}, which is
 * kept up to date only while they need it: while somebody waits, the field is at least 100, or a listener cares, the tracker
 * reports each change of the percentage, and the thread that made it updates the field. All others read the percentage from the tracker.
 *
 * <p>A subclass may override any step of the original, or read the field. So it gets no tracker, and runs the original.
 */
abstract class MemoryUsageMethods extends Usage<MemoryUsage> implements Gauge {
    /** Reporting stays on so many percent below the mark of the listeners. Otherwise it would go on and off all the time. */
    private static final int HYSTERESIS = 10;
    private static final int NO_LISTENER = Integer.MAX_VALUE;
    /** Time for blocked producers to wake up and send. */
    private static final long TURN_NANOS = 200_000_000;

    /** Null in a subclass. */
    private UsageTracker tracker;
    /** Whether the tracker reports changes. The lock guards it. */
    private boolean isWatched;
    /** No listener cares about lower percentages. The lock guards it; it rises only when the last listener leaves. */
    private int listenerMark;
    /** The mark that each count must check: {@link #listenerMark}, or none while the tracker reports changes. */
    private volatile int unwatchedMark;
    /** Other code has got hold of the limiter, and can change it without notice. So each count asks it. */
    private volatile boolean isLimiterShared;
    /** What the limiter said last. Written under the lock; a count that reads an old value only takes the lock once more. */
    private long trackedLimit;
    /** Percentages are multiples of this. With 3, the percentage is 99 at the limit, and memory is full at 102. */
    private volatile int step;
    /** Threads and callbacks that have found this level or a parent full. They go on by the field of this level. */
    private AtomicInteger waits;
    /** Both are written under the lock. */
    private volatile boolean hasWaitingProducer;
    private volatile long turnEndNanos;
    /** Only the timer of the top level is in use. */
    private WaitTimer ownWaitTimer;
    /** The timer that runs for each queued callback. Whoever removes an entry ends it. */
    private Map<Object, WaitTimer> callbackTimers;

    private MemoryUsageMethods() {
        super(null, null, 1);
    }

    abstract void originalIncreaseUsage(long value);

    abstract void originalDecreaseUsage(long value);

    abstract void originalSetUsage(long value);

    abstract long originalGetUsage();

    abstract boolean originalIsFull();

    abstract void originalWaitForSpace() throws InterruptedException;

    abstract boolean originalWaitForSpace(long timeout) throws InterruptedException;

    /** The agent calls this at the end of each constructor. They call each other. */
    final void createTracker() {
        ownWaitTimer = new WaitTimer();
        if (tracker == null && MemoryUsage.class.equals(getClass())) {
            step = 1;
            waits = new AtomicInteger();
            callbackTimers = new ConcurrentHashMap<>();
            turnEndNanos = System.nanoTime();
            listenerMark = NO_LISTENER;
            unwatchedMark = NO_LISTENER;
            trackedLimit = limiterLimit();
            // ActiveMQ accepts any negative limit and is then never full, whereas the tracker rejects those below -1.
            // ActiveMQ's usage can also be negative, for example while a message is released before it is counted.
            tracker = UsageTracker.allowingNegativeUsage(Math.max(trackedLimit, 0));
        }
    }

    public void increaseUsage(long value) {
        if (tracker == null) {
            originalIncreaseUsage(value);
        } else if (value != 0) {
            afterCount(tracker.increase(value));
            if (parent != null) {
                parent.increaseUsage(value);
            }
        }
    }

    public void decreaseUsage(long value) {
        if (tracker == null) {
            originalDecreaseUsage(value);
        } else if (value != 0) {
            afterCount(tracker.increase(-value));
            if (parent != null) {
                parent.decreaseUsage(value);
            }
        }
    }

    /** The caller counts by itself: one more call before the tracker's would keep the JIT compiler from inlining that. */
    private void afterCount(boolean hasPercentChanged) {
        if (hasPercentChanged || hasNewLimit() || hasReachedUnwatchedMark()) {
            withLock(this::caclPercentUsage);
        }
    }

    private boolean hasNewLimit() {
        return isLimiterShared && limiterLimit() != trackedLimit;
    }

    private long limiterLimit() {
        return super.getLimiter().getLimit();
    }

    @Override
    public UsageCapacity getLimiter() {
        // No write if nothing changes: each count reads this cache line.
        if (!isLimiterShared) {
            isLimiterShared = true;
        }
        return super.getLimiter();
    }

    @Override
    public void setLimiter(UsageCapacity limiter) {
        isLimiterShared = true;
        super.setLimiter(limiter);
    }

    private boolean hasReachedUnwatchedMark() {
        int mark = unwatchedMark;
        return mark != NO_LISTENER && hasReached(mark);
    }

    @Override
    public boolean hasRoom(int percent, long bytes) {
        long limit = limiterLimit();
        if (bytes <= 0 || limit <= 0) {
            return !hasReached(percent);
        }
        double mark = percent - 100.0 * bytes / limit;
        return !hasReached((int) mark) || 100.0 * getUsage() / limit < mark;
    }

    @Override
    public boolean hasReached(int percent) {
        if (tracker == null || percent <= 0) {
            return getPercentUsage() >= percent;
        }
        long multiple = step == 1 ? percent : percent + (long) Math.floorMod(-percent, step);
        if (multiple == 100) {
            return tracker.isFull();
        }
        return multiple <= Integer.MAX_VALUE && !tracker.isBelow((int) multiple);
    }

    @Override
    public boolean isFull() {
        UsageTracker counter = tracker;
        if (counter == null) {
            return originalIsFull();
        }
        return parent != null && parent.isFull() || counter.isFull() && (step == 1 || hasReached(100));
    }

    @Override
    public boolean isFull(int highWaterMark) {
        if (tracker == null) {
            return super.isFull(highWaterMark);
        }
        if (parent != null && parent.isFull(highWaterMark)) {
            return true;
        }
        if (hasNewLimit()) {
            withLock(this::caclPercentUsage);
        }
        return hasReached(highWaterMark);
    }

    @Override
    public int getPercentUsage() {
        if (tracker == null) {
            return super.getPercentUsage();
        }
        int percent = tracker.percent();
        return step == 1 ? percent : percent - percent % step;
    }

    @Override
    public long getUsage() {
        return tracker == null ? originalGetUsage() : tracker.usage();
    }

    @Override
    protected long retrieveUsage() {
        return tracker == null ? originalGetUsage() : tracker.usage();
    }

    public void setUsage(long usage) {
        if (tracker == null) {
            originalSetUsage(usage);
        } else {
            afterCount(tracker.increase(usage - tracker.usage()));
        }
    }

    private void withLock(Runnable action) {
        usageLock.writeLock().lock();
        try {
            action.run();
        } finally {
            usageLock.writeLock().unlock();
        }
    }

    /**
     * ActiveMQ calls this with the write lock held, when the limit has changed and before it waits. It stores the result
     * without notifying anybody, so that must happen here.
     */
    @Override
    protected int caclPercentUsage() {
        if (tracker == null) {
            return super.caclPercentUsage();
        }
        long limit = limiterLimit();
        tracker.setLimit(Math.max(limit, 0)); // as in createTracker
        trackedLimit = limit;
        step = getPercentUsageMinDelta();
        publishPercent();
        return percentUsage;
    }

    /** Brings the field {@code percentUsage} up to date, and keeps it so if it is needed. Under the lock. */
    private void publishPercent() {
        if (tracker == null) {
            return;
        }
        // First, so that no change is missed.
        watch(true);
        setPercentUsage(getPercentUsage());
        if (percentUsage >= 100 && waits.get() > 0) {
            hasWaitingProducer = true;
        } else if (percentUsage < 100 && hasWaitingProducer) {
            turnEndNanos = System.nanoTime() + TURN_NANOS;
            hasWaitingProducer = false;
            if (!isStarted()) {
                // ActiveMQ runs no callback of a stopped level, such as that of a deleted queue.
                callbackTimers.keySet().forEach(this::endTimerOfCallback);
            }
        }
        // The field may have changed again by now: the executor may run callbacks in this thread.
        // At 100, a later producer would wait for ever if the field did not fall again.
        watch(waits.get() > 0 || percentUsage >= 100 || percentUsage + HYSTERESIS >= listenerMark);
    }

    private void watch(boolean isOn) {
        if (isOn != isWatched) {
            isWatched = isOn;
            // First: a count that the tracker no longer reports must compare with the mark itself.
            unwatchedMark = isOn ? NO_LISTENER : listenerMark;
            tracker.watchPercent(isOn);
        }
    }

    @Override
    public WaitTimer waitTimer() {
        return parent == null ? ownWaitTimer : ((Gauge) parent).waitTimer();
    }

    /** Returns null in a subclass, and if no level is full. Otherwise {@link #waits} has risen, and the returned timer runs. */
    private WaitTimer beginWait() {
        if (tracker == null || !isFull()) {
            return null;
        }
        waits.incrementAndGet();
        withLock(this::publishPercent);
        WaitTimer timer = waitTimer();
        timer.begin();
        return timer;
    }

    /** The next change of the percentage turns reporting off, if this was the last wait. */
    private void endWait(WaitTimer timer) {
        if (timer != null) {
            timer.end();
            waits.decrementAndGet();
        }
    }

    @Override
    public void waitForSpace() throws InterruptedException {
        WaitTimer timer = beginWait();
        try {
            originalWaitForSpace();
        } finally {
            endWait(timer);
        }
    }

    @Override
    public boolean waitForSpace(long timeout) throws InterruptedException {
        WaitTimer timer = beginWait();
        try {
            return originalWaitForSpace(timeout);
        } finally {
            endWait(timer);
        }
    }

    /** ActiveMQ polls the percentage in this wait, so the tracker need not report changes. */
    @Override
    public boolean waitForSpace(long timeout, int highWaterMark) throws InterruptedException {
        if (tracker == null || !isFull(highWaterMark)) {
            return super.waitForSpace(timeout, highWaterMark);
        }
        WaitTimer timer = waitTimer();
        timer.begin();
        try {
            return super.waitForSpace(timeout, highWaterMark);
        } finally {
            timer.end();
        }
    }

    @Override
    public boolean notifyCallbackWhenNotFull(Runnable callback) {
        WaitTimer timer = beginWait();
        if (timer == null) {
            return super.notifyCallbackWhenNotFull(callback);
        }
        Object key = new Object();
        callbackTimers.put(key, timer);
        boolean isQueued = super.notifyCallbackWhenNotFull(() -> {
            endWaitOfCallback(key);
            callback.run();
        });
        if (!isQueued) {
            endWaitOfCallback(key);
        }
        return isQueued;
    }

    private void endWaitOfCallback(Object key) {
        endTimerOfCallback(key);
        waits.decrementAndGet();
    }

    private void endTimerOfCallback(Object key) {
        WaitTimer timer = callbackTimers.remove(key);
        if (timer != null) {
            timer.end();
        }
    }

    @Override
    public boolean isProducersTurn() {
        return hasWaitingProducer || tracker != null && System.nanoTime() - turnEndNanos < 0;
    }

    @Override
    public void notifyListenersFrom(int percent) {
        withLock(() -> {
            listenerMark = Math.min(listenerMark, percent);
            publishPercent();
        });
    }

    @Override
    public void addUsageListener(UsageListener listener) {
        withLock(() -> {
            // Before: a listener learns of later changes only.
            notifyListenersFrom(listener instanceof HighUsageListener ? ((HighUsageListener) listener).lowestPercent() : 0);
            super.addUsageListener(listener);
        });
    }

    @Override
    public void removeUsageListener(UsageListener listener) {
        withLock(() -> {
            super.removeUsageListener(listener);
            if (getNumUsageListeners() == 0) {
                listenerMark = NO_LISTENER;
                publishPercent();
            }
        });
    }

    @Override
    public String toString() {
        if (tracker == null) {
            return super.toString();
        }
        // As in ActiveMQ, but with the present percentage.
        return "Usage(" + getName() + ") percentUsage=" + getPercentUsage() + "%, usage=" + tracker.usage() + ", limit="
                + limiterLimit() + ", percentUsageMinDelta=" + step + "%"
                + (parent != null ? ";Parent:" + parent : "");
    }
}
