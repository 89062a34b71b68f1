package org.queuecore;

/**
 * A request in a native tracker. The thread that frees memory ends it, and may have no heap or stack to spare. So the native
 * library sets the two fields itself if {@link #end} throws, and the owner of the request looks at them once a second.
 */
abstract class Request {
    /** What the native methods return in place of a ticket. */
    static final long GRANTED = 0;
    static final long REFUSED = -1;
    private static final long NO_MEMORY = -2;

    volatile boolean isReserved;
    volatile boolean hasEnded;

    /** The native tracker calls this, on the thread that has freed memory, lowered a limit, or stopped or closed a tracker. */
    final void end(boolean isGranted) {
        isReserved = isGranted;
        hasEnded = true;
        wakeOwner();
    }

    /** Runs below a native frame, so it must not wait, take a lock or load a class: see {@link Native}. Nor may it allocate. */
    abstract void wakeOwner();

    static long checked(long ticket) {
        if (ticket == NO_MEMORY) {
            throw new OutOfMemoryError("no native memory to wait for a UsageTracker");
        }
        return ticket;
    }
}
