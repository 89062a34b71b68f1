package org.queuecore;

/**
 * Closes a tracker while other threads may be counting. Native memory is freed only after the garbage collection, so they come to no
 * harm; but their bytes must not stay in the parents.
 *
 * <p>Invariants:
 *
 * <ol>
 * <li>Each count reaches all levels, closed or not. So a parent counts a closed tracker's usage, and no more of it.
 * <li>A tracker is <i>released</i> once it is closed and all of its children are released. From then on its usage is to be 0.
 * <li>A thread that has counted looks at {@link #isClosed} afterwards. Either it sees the flag and calls {@link #clear}, or its bytes
 *     came before the flag, and the closing thread clears them.
 * </ol>
 */
final class Lifetime {
    private final long address;
    private final Lifetime parent;
    private volatile boolean isClosed;
    /** The children that are not released, and 1 until {@link #close} has ended the requests. The monitor guards it. */
    private int users = 1;

    Lifetime(long address, Lifetime parent) {
        this.address = address;
        this.parent = parent;
    }

    boolean isClosed() {
        return isClosed;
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
        if (markClosed()) {
            Native.close(address);
            Lifetime level = this;
            while (level != null && level.removeUser()) {
                level = level.parent;
            }
        }
        clear();
    }

    private synchronized boolean markClosed() {
        boolean wasOpen = !isClosed;
        isClosed = true;
        return wasOpen;
    }

    /** Returns whether that has released the tracker. */
    private synchronized boolean removeUser() {
        return --users == 0;
    }

    /**
     * Must follow each call that can count. It goes on to the released parents: another thread may have cleared one of them while
     * this thread's bytes were on their way through it.
     */
    void clear() {
        Lifetime level = this;
        while (level != null && level.isClosed && level.clearIfReleased()) {
            level = level.parent;
        }
    }

    private synchronized boolean clearIfReleased() {
        if (users == 0) {
            Native.clearClosed(address);
        }
        return users == 0;
    }
}
