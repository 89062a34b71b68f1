package org.queuecore;

/**
 * The Java side of a request that is queued in a native tracker: a {@link Waiter} for a blocked thread, or an
 * {@link AsyncRequest} for a callback or a future. The request's <i>owner</i> is the thread that acts on its outcome,
 * namely the blocked thread or the dispatcher of {@link Notices}.
 *
 * <p>The native library reports the outcome by calling {@link #end}, usually on the thread that released memory. That
 * thread may be out of heap or stack. If the call throws, the library sets {@code isReserved} and {@code hasEnded}
 * through JNI instead, which needs neither heap nor stack. The owner polls the request about once per second, so the
 * missing wake-up only causes a delay.
 *
 * <p>{@code bindings/jni/src/lib.rs} looks up {@code end} and both fields by name, so do not rename them.
 */
abstract class Request {
    /**
     * A native method that queues a request returns a positive ticket, which identifies the request to
     * {@link Native#cancel}. If the request was not queued, the method returns one of these three codes instead.
     */
    static final long GRANTED = 0;
    static final long REFUSED = -1;
    private static final long NO_MEMORY = -2;

    /**
     * Whether the request succeeded. Despite its name, the field also applies to a {@link Notice}, which reserves
     * nothing. The completing thread writes this field before {@code hasEnded}, and both are volatile, so a thread that
     * sees {@code hasEnded} cannot mistake a grant for a failure.
     */
    volatile boolean isReserved;
    volatile boolean hasEnded;

    /**
     * Records the outcome, and wakes the thread that waits for it. Native code calls this at most once, on a thread
     * that is inside the library, typically to release memory, change a limit, or stop or close a tracker.
     */
    final void end(boolean isGranted) {
        isReserved = isGranted;
        hasEnded = true;
        wakeOwner();
    }

    /**
     * Wakes the thread that acts on this request's outcome. This method runs in a callback from native code, so it must
     * not block, take a lock or load a class, any of which could deadlock virtual threads (see {@link Native}). It must
     * not allocate either, because the heap may be full.
     */
    abstract void wakeOwner();

    /**
     * Returns {@code ticket} unchanged, or throws an {@code OutOfMemoryError} if the native request could not be
     * allocated.
     */
    static long checked(long ticket) {
        if (ticket == NO_MEMORY) {
            throw new OutOfMemoryError("no native memory to wait for a UsageTracker");
        }
        return ticket;
    }
}
