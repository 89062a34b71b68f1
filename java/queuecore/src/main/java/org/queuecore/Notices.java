package org.queuecore;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;

/**
 * Completes the futures of {@link UsageTracker#whenBelow}. The thread that frees memory pushes a notice on a stack, and wakes the
 * dispatcher. That passes the notice to a pool, where the host's code may block. All threads end when they have nothing to do.
 *
 * <p>Invariants:
 *
 * <ol>
 * <li>A notice is pending from before its native request until the pool has it, or its future is done.
 * <li>There is a dispatcher while a notice is pending. The monitor of this class orders its start and its end.
 * <li>{@link #pushEnded} takes no monitor, since it runs below a native frame: see {@link Native}.
 * </ol>
 */
final class Notices {
    static final int MOST_THREADS = 64;
    private static final long SWEEP_NANOS = TimeUnit.SECONDS.toNanos(1);

    private static final Set<Notice> PENDING = ConcurrentHashMap.newKeySet();
    /** The top of the stack of notices that have ended. */
    private static final AtomicReference<Notice> ENDED = new AtomicReference<>();
    private static final CallbackPool POOL = new CallbackPool("queuecore-when-below", MOST_THREADS);
    private static volatile Thread dispatcher;

    static {
        // The first call links a VarHandle, which takes monitors of the JDK.
        ENDED.compareAndSet(null, null);
    }

    private Notices() {
    }

    static synchronized void add(Notice notice) {
        if (dispatcher == null) {
            dispatcher = Daemons.start("queuecore-notices", Notices::dispatch);
        }
        PENDING.add(notice);
    }

    static void remove(Notice notice) {
        PENDING.remove(notice);
    }

    static void pushEnded(Notice notice) {
        do {
            notice.next = ENDED.get();
        } while (!ENDED.compareAndSet(notice.next, notice));
        LockSupport.unpark(dispatcher);
    }

    private static void dispatch() {
        long lastSweep = System.nanoTime();
        while (true) {
            Thread.interrupted(); // Otherwise the thread could not sleep again.
            LockSupport.parkNanos(SWEEP_NANOS);
            if (ENDED.get() == null && tryRetire()) {
                return;
            }
            try {
                submitEnded();
                if (System.nanoTime() - lastSweep >= SWEEP_NANOS) {
                    lastSweep = System.nanoTime();
                    sweep();
                }
            } catch (VirtualMachineError e) {
                // A full heap, which can also come as an InternalError. The notices are still pending, so the next sweep finds them.
            }
        }
    }

    private static synchronized boolean tryRetire() {
        if (PENDING.isEmpty()) {
            dispatcher = null;
        }
        return dispatcher == null;
    }

    /** In the order in which they have ended. */
    private static void submitEnded() {
        Deque<Notice> oldestFirst = new ArrayDeque<>();
        for (Notice notice = ENDED.getAndSet(null); notice != null; notice = notice.next) {
            oldestFirst.addFirst(notice);
        }
        for (Notice notice : oldestFirst) {
            notice.next = null; // A callback that blocks would keep the trackers of other notices from the garbage collector.
            submit(notice);
        }
    }

    /** Finds the notices whose end was lost for lack of memory or stack. */
    private static void sweep() {
        for (Notice notice : PENDING) {
            if (notice.isDue()) {
                submit(notice);
            }
        }
    }

    private static void submit(Notice notice) {
        if (PENDING.contains(notice)) {
            POOL.execute(notice);
            PENDING.remove(notice);
        }
    }
}
