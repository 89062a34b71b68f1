package org.queuecore;

import java.lang.ref.Cleaner;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Lets one thread close a tracker while others are still counting in it.
 *
 * <p>Counting threads use a raw native address, so closing is separate from freeing. {@code close} fails the waiting
 * requests and subtracts the tracker's bytes from its ancestors, and the memory is freed once no call can be using it.
 * There are two ways to know that:
 *
 * <ul>
 * <li>At first, every call takes a <i>hold</i>, and whoever releases the last hold of a closed tracker
 *     frees it. That covers temporary queues, which a broker can create much faster than the collector would run.
 * <li>Holds would bring back the contention that the tracker exists to avoid. So after a thousand calls, the tracker
 *     becomes <i>busy</i>: it takes one hold that it never releases, and the per-message calls take none. The garbage
 *     collector then decides when to free the memory, as for a direct {@code ByteBuffer}, and {@link Counter#addBallast}
 *     makes it run before much native memory has accumulated. The collector also frees a tracker that was never closed,
 *     or whose hold an error has left behind.
 * </ul>
 *
 * <p>The collector watches the {@link Counter}, not the {@link UsageTracker}. An open tracker refers to its counter
 * strongly, and so do the counters of its children. {@code close} drops the tracker's references. A closed tracker that
 * old messages or a static field still refer to therefore keeps no native memory. Nor does it keep its cleaning action
 * registered, through which the {@code Cleaner}'s thread would keep the class loader alive. While a closed tracker has
 * open children, it reaches its counter through a weak reference.
 *
 * <h2>Why Java never touches a freed tracker</h2>
 *
 * <ol>
 * <li><b>Only the cleaning action drops Java's reference to a constructed tracker.</b> The native tracker is
 *     reference-counted, and its {@code Counter} owns one reference, which the action drops with {@link Native#free} as
 *     its last step. The action runs once: when the last hold is released, or when the {@code Counter} is phantom
 *     reachable. By then, the weak reference has been cleared, and not even a finalizer can obtain the counter. The
 *     other callers of {@code Native.free} free trackers that no other Java code has seen: the scratch trackers of
 *     {@code Counter} and {@link Preload}, and a tracker whose constructor fails. A constructor that finds the parent
 *     closed frees its tracker by running the action early.
 * <li><b>Every access outside the cleaning action is covered by a hold, and keeps the {@code Counter} reachable.</b>
 *     The hold is either a busy tracker's, or comes from {@code UsageTracker.enter}, which fails once the last one is
 *     gone. The access ends with {@link Counter#exit} or {@code Reference.reachabilityFence(counter)}, because the JVM
 *     could otherwise collect the counter as soon as the method has loaded the address. A {@code UsageTracker} does not
 *     store the address, and answers from Java's own fields if {@code enter} returns null.
 * <li><b>Helpers use the address only during such an access.</b> {@code Counter}, {@link Waiter}, {@link UsageStats}
 *     and this class use the address only when a {@code UsageTracker} method or the cleaning action calls them. Code
 *     that runs later, such as a {@link Notice}, holds the {@code UsageTracker} and calls its methods.
 * <li><b>Ancestors and shards live at least as long as the tracker.</b> A native child owns a reference to its native
 *     parent. Walking up the tree is thus safe even if the parent's cleaning action has already run. A
 *     thread that grants a child's request from a parent holds a native reference of its own
 *     ({@code src/usage/waiting/tracker_pin.rs}). The shards are allocated at most once, and are freed only with
 *     their tracker.
 * </ol>
 *
 * <p>A new method that uses the address, directly or through this class, must follow the second rule too. This class
 * must never refer to the {@code Counter} or the {@code UsageTracker}: the cleaning action holds the {@code Lifetime},
 * so such a reference would keep the counter reachable forever.
 *
 * <h2>Why a closed tracker leaves no bytes in its ancestors</h2>
 *
 * <p>To <i>clear</i> a tracker is to subtract its remaining usage from it and from its ancestors.
 * {@link Native#clearClosed} reads the usage and then subtracts it, so callers hold this object's monitor to keep two
 * threads from subtracting the same bytes.
 *
 * <ol>
 * <li>A tracker is <i>detached</i> once it is closed and all of its children are detached. The detaching thread clears
 *     the tracker before going on to the parent. Otherwise, a thread that closes the parent could subtract the child's
 *     bytes twice.
 * <li>A change that has started is applied to all ancestors, whether or not they are detached. So whenever no call is
 *     in progress, a parent counts exactly the usage of each child. The exception is a stack overflow between two
 *     levels, which {@link UsageTracker#increase} makes rare.
 * <li>A counting thread changes the usage and then reads the volatile {@code isDetached}, while the closing thread sets
 *     that flag and then reads the usage. Either the closing thread sees the bytes and clears them, or the counting
 *     thread sees the flag and clears them in {@link #clearIfDetached}. Until then, the ancestors can be off by those
 *     bytes.
 * </ol>
 */
final class Lifetime {
    private static final long[] NO_STATS = new long[Slots.Stats.LENGTH];

    /** Runs the cleaning action early. The tracker's constructor sets it before the first hold can be released. */
    volatile Cleaner.Cleanable cleanable;
    /** The calls' holds, plus 1 until the tracker is detached, plus 1 if it is busy. It never rises again from 0. */
    private final AtomicLong holds = new AtomicLong(1);
    private final long address;
    private final Lifetime parent;
    /** Set by the parent's {@link #addChild}. It stays false for a root, and for a child whose constructor failed. */
    private volatile boolean wasAttached;
    private volatile boolean isClosed;
    private volatile boolean isDetached;
    /**
     * The number of children that are not yet detached, plus 1 until this tracker is closed. Guarded by {@code this}.
     */
    private int users = 1;
    /** The statistics that outlive the native tracker, in the order of {@link Slots.Stats}. Guarded by {@code this}. */
    private long[] finalStats = NO_STATS;

    Lifetime(long address, Lifetime parent) {
        this.address = address;
        this.parent = parent;
    }

    boolean isClosed() {
        return isClosed;
    }

    boolean isDetached() {
        return isDetached;
    }

    /** Keeps the native tracker from being freed until {@link #releaseHold}, or returns false if that is too late. */
    boolean tryHold() {
        for (long count = holds.get(); count > 0; count = holds.get()) {
            if (holds.compareAndSet(count, count + 1)) {
                return true;
            }
        }
        return false;
    }

    void releaseHold() {
        if (holds.decrementAndGet() == 0) {
            cleanable.clean();
        }
    }

    /**
     * Registers a new child, or returns false if this tracker is closed. The monitor keeps another thread from closing
     * and detaching the tracker between the check and the increment.
     */
    synchronized boolean addChild(Lifetime child) {
        if (!isClosed) {
            users++;
            child.wasAttached = true;
        }
        return !isClosed;
    }

    /**
     * Closes the tracker. If no child is still attached, this method also detaches the tracker, and then each closed
     * ancestor that is left without attached children. Any thread may call this method, repeatedly. The caller must
     * keep the native tracker from being freed, which protects the ancestors as well.
     */
    void close() {
        if (!closeThisLevel()) {
            return;
        }
        releaseHold();
        for (Lifetime level = wasAttached ? parent : null; level != null && level.removeUser(); level = level.parent) {
            level.releaseHold();
        }
    }

    /**
     * Permits waits again, unless the tracker is closed. The monitor keeps another thread from closing the tracker
     * between the check and the call, which would undo the stop in {@link #closeThisLevel}.
     */
    synchronized void start() {
        if (!isClosed) {
            Native.start(address);
        }
    }

    /**
     * Marks the tracker closed, and fails all present and future waits in its subtree. Returns whether this call also
     * detached the tracker.
     */
    private synchronized boolean closeThisLevel() {
        if (isClosed) {
            return false;
        }
        isClosed = true;
        Native.stop(address);
        Native.close(address);
        return removeUser();
    }

    /**
     * Records that this tracker was closed or that a child was detached. If nothing else uses the tracker, subtracts
     * its remaining bytes from its ancestors and returns true.
     */
    private synchronized boolean removeUser() {
        if (--users == 0) {
            isDetached = true;
            Native.clearClosed(address);
        }
        // Do not wait until the tracker is detached. If its last child is collected instead of closed, the tracker
        // loses its counter a moment before that child's cleaning action detaches it.
        if (isClosed) {
            saveStats();
        }
        return isDetached;
    }

    private void saveStats() {
        try {
            long[] numbers = new long[Slots.Stats.LENGTH];
            Native.stats(address, numbers);
            finalStats = numbers;
        } catch (VirtualMachineError e) {
            // Lose the statistics rather than fail, because the caller still has to detach the ancestors.
        }
    }

    /** Returns the statistics of a closed tracker, without using the native one. The caller must not change them. */
    synchronized long[] finalStats() {
        return finalStats;
    }

    /**
     * Subtracts any bytes that the calling thread counted while another thread was closing the tracker. Call this
     * method after every operation that can change the usage. Detached ancestors are cleared as well, because the
     * closing thread may have cleared an ancestor when this thread's change had reached only some of the levels.
     */
    void clearIfDetached() {
        for (Lifetime level = this; level != null && level.isDetached; level = level.parent) {
            synchronized (level) {
                Native.clearClosed(level.address);
            }
        }
    }
}
