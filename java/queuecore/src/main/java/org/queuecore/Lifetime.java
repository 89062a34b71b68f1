package org.queuecore;

/**
 * Closes a tracker while other threads may be counting. Native memory is freed only after the garbage collection, so they come to no
 * harm; but their bytes must not stay in the parents.
 *
 * <p>Invariants:
 *
 * <ol>
 * <li>A tracker is <i>released</i> once it is closed and all of its children are released. Its bytes are cleared then, and before
 *     its parent is released: otherwise two closing threads would both subtract them.
 * <li>A count that has begun reaches all levels, released or not. So at rest, a parent counts exactly the tracker's usage.
 * <li>A thread that has counted looks at {@link #isDetached} afterwards. Either it sees the flag and calls {@link #clearIfDetached}, or its
 *     bytes came before the flag, and the closing thread clears them. Until then the parents can be wrong by these bytes.
 * </ol>
 */
final class Lifetime {
    private final long address;
    private final Lifetime parent;
    private volatile boolean isClosed;
    private volatile boolean isDetached;
    /** The children that are not released, and 1 until it is closed. The monitor guards it. */
    private int users = 1;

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

    /** Returns false if it is too late for that. */
    synchronized boolean addChild() {
        if (!isClosed) {
            users++;
        }
        return !isClosed;
    }

    /** The caller keeps the native tracker alive, and that one its parents. */
    void close() {
        Lifetime level = closeThisLevel() ? parent : null;
        while (level != null && level.removeUser()) {
            level = level.parent;
        }
    }

    /** Returns whether this call has released the tracker. */
    private synchronized boolean closeThisLevel() {
        if (isClosed) {
            return false;
        }
        isClosed = true;
        Native.close(address);
        return removeUser();
    }

    /** Returns whether that has released the tracker. */
    private synchronized boolean removeUser() {
        if (--users == 0) {
            isDetached = true;
            Native.clearClosed(address);
        }
        return isDetached;
    }

    /**
     * Must follow each call that can count. It goes on to the released parents: another thread may have cleared one of them while
     * this thread's bytes were on their way through it.
     */
    void clearIfDetached() {
        for (Lifetime level = this; level != null && level.isDetached; level = level.parent) {
            synchronized (level) {
                Native.clearClosed(level.address);
            }
        }
    }
}
