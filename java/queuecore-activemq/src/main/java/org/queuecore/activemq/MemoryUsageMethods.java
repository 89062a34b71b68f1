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
 * The template for ActiveMQ's {@code MemoryUsage}. It replaces the methods that take a lock to count bytes.
 *
 * <p>Waiting, callbacks and listeners remain ActiveMQ's own code, and depend on the field {@code percentUsage}. That
 * field is kept up to date only while they need it: while a producer waits, the field is at least 100, or a listener is
 * interested in the current percentage. The tracker then reports each change of the percentage, and the thread that
 * caused the change updates the field. All other code reads the percentage from the tracker.
 *
 * <p>A subclass could override any step of the original code or read the field, so it gets no tracker and runs the
 * original methods.
 */
abstract class MemoryUsageMethods extends Usage<MemoryUsage> implements Gauge {
    /**
     * Reporting stays enabled until the usage is this many percentage points below {@link #listenerPercent}, so that it
     * does not flap.
     */
    private static final int HYSTERESIS = 10;
    private static final int NO_LISTENER = Integer.MAX_VALUE;
    /** How long memory is left to blocked producers after it becomes available, so that they can wake up and send. */
    private static final long TURN_NANOS = 200_000_000;

    /** The memory tracker, or null if this object is an instance of a subclass. */
    private UsageTracker tracker;
    /** Whether the tracker reports changes of the percentage. Guarded by the write lock. */
    private boolean isWatched;
    /**
     * The lowest percentage that any listener is interested in. It rises only when the last listener is removed.
     * Guarded by the write lock.
     */
    private int listenerPercent;
    /**
     * The percentage that every change of the usage must check: {@link #listenerPercent}, or {@link #NO_LISTENER} while
     * the tracker reports changes.
     */
    private volatile int unwatchedPercent;
    /**
     * Whether other code has a reference to the limiter, and so can change the limit without telling this class. If so,
     * every change of the usage checks the limit.
     */
    private volatile boolean isLimiterShared;
    /**
     * The limit that was last read from the limiter. Written under the write lock. A thread that reads a stale value
     * merely takes the lock unnecessarily.
     */
    private long trackedLimit;
    /**
     * Percentages are multiples of this step. With a step of 3, the percentage is 99 at the limit, and memory counts as
     * full only at 102.
     */
    private volatile int step;
    /**
     * The number of threads and callbacks that have found this level or an ancestor full. They rely on this level's
     * {@code percentUsage} to resume.
     */
    private AtomicInteger waits;
    /** This field and the next are written under the write lock. */
    private volatile boolean hasWaitingProducer;
    private volatile long turnEndNanos;
    /** Only the root's timer is used: see {@link #waitTimer}. */
    private WaitTimer ownWaitTimer;
    /** The running timer of each queued callback. The thread that removes an entry ends that wait. */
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

    /**
     * The agent appends a call to this method to every constructor. Constructors call each other, so it can run several
     * times for one object.
     */
    final void createTracker() {
        ownWaitTimer = new WaitTimer();
        if (tracker == null && MemoryUsage.class.equals(getClass())) {
            step = 1;
            waits = new AtomicInteger();
            callbackTimers = new ConcurrentHashMap<>();
            turnEndNanos = System.nanoTime();
            listenerPercent = NO_LISTENER;
            unwatchedPercent = NO_LISTENER;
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

    /**
     * Handles the result of a change. The caller calls the tracker itself, because one more level of calls would keep
     * the JIT compiler from inlining the tracker's code.
     */
    private void afterCount(boolean hasPercentChanged) {
        if (hasPercentChanged || hasNewLimit() || hasReachedUnwatchedPercent()) {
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
        // Skip a redundant write, which would invalidate a cache line that every counting thread reads.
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

    private boolean hasReachedUnwatchedPercent() {
        int threshold = unwatchedPercent;
        return threshold != NO_LISTENER && hasReached(threshold);
    }

    @Override
    public boolean hasRoom(int percent, long bytes) {
        long limit = limiterLimit();
        if (bytes <= 0 || limit <= 0) {
            return !hasReached(percent);
        }
        double threshold = percent - 100.0 * bytes / limit;
        return !hasReached((int) threshold) || 100.0 * getUsage() / limit < threshold;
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
     * ActiveMQ calls this with the write lock held, after the limit has changed and before it waits. ActiveMQ stores
     * the result without notifying waiters or listeners, so this method has to notify them.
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

    /**
     * Updates {@code percentUsage}, and keeps reporting enabled if the field is still needed. The caller holds the
     * write lock.
     */
    private void publishPercent() {
        if (tracker == null) {
            return;
        }
        // Enable reporting before reading the percentage, so that no change by another thread is missed.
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
        // The field may have changed again by now, because the executor may run callbacks on this thread. Keep
        // reporting at 100 even without waiters: if the field never fell again, a later producer would block
        // indefinitely.
        watch(waits.get() > 0 || percentUsage >= 100 || percentUsage + HYSTERESIS >= listenerPercent);
    }

    private void watch(boolean isOn) {
        if (isOn != isWatched) {
            isWatched = isOn;
            // Set the field first, because a change that the tracker no longer reports must check the percentage
            // itself.
            unwatchedPercent = isOn ? NO_LISTENER : listenerPercent;
            tracker.watchPercent(isOn);
        }
    }

    @Override
    public WaitTimer waitTimer() {
        return parent == null ? ownWaitTimer : ((Gauge) parent).waitTimer();
    }

    /**
     * Registers a wait in {@link #waits}, and returns the running timer. Returns null instead if no level is full, or
     * in a subclass.
     */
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

    /** Unregisters a wait. If it was the last one, the next change of the percentage disables reporting. */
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
            listenerPercent = Math.min(listenerPercent, percent);
            publishPercent();
        });
    }

    @Override
    public void addUsageListener(UsageListener listener) {
        withLock(() -> {
            // Update the percentage before adding the listener, which must only see later changes.
            notifyListenersFrom(listener instanceof HighUsageListener ? ((HighUsageListener) listener).lowestPercent() : 0);
            super.addUsageListener(listener);
        });
    }

    @Override
    public void removeUsageListener(UsageListener listener) {
        withLock(() -> {
            super.removeUsageListener(listener);
            if (getNumUsageListeners() == 0) {
                listenerPercent = NO_LISTENER;
                publishPercent();
            }
        });
    }

    @Override
    public String toString() {
        if (tracker == null) {
            return super.toString();
        }
        // This is ActiveMQ's format, but with the current percentage instead of the possibly stale field.
        return "Usage(" + getName() + ") percentUsage=" + getPercentUsage() + "%, usage=" + tracker.usage() + ", limit="
                + limiterLimit() + ", percentUsageMinDelta=" + step + "%"
                + (parent != null ? ";Parent:" + parent : "");
    }
}
