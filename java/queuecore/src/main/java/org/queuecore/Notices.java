package org.queuecore;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;

/**
 * Completes the futures of {@link UsageTracker#whenBelow} on background threads.
 *
 * <p>Completing a {@code CompletableFuture} runs the application's callbacks, which may block. The thread that releases
 * memory cannot run them, because it learns of the notification in a callback from native code, where it must neither
 * lock nor allocate (see {@link Request}). That rules out even submitting to an executor. The thread therefore only
 * pushes the {@link Notice} onto a lock-free stack and unparks a <i>dispatcher</i> thread, which submits the notice to
 * a {@link CallbackPool}.
 *
 * <p>A full heap or a stack overflow can interrupt that hand-over, so the dispatcher also <i>sweeps</i> all pending
 * notices once per second. The dispatcher and the pool's threads start on demand, and exit when they have no work.
 *
 * <h2>Invariants</h2>
 *
 * <ol>
 * <li>A notice enters {@code PENDING} before its native request is made. It stays there until the pool has accepted the
 *     notice, the future is done, or the request is refused. The sweep therefore finds any notice whose hand-over
 *     failed.
 * <li>A dispatcher is running whenever a notice is pending. {@link #add} and {@link #tryRetire} both hold the class's
 *     monitor, so the dispatcher cannot exit just as another thread adds a notice.
 * <li>{@link #pushEnded} takes no monitor. Native code calls it, and blocking there could deadlock virtual threads, as
 *     {@link Native} explains.
 * </ol>
 */
final class Notices {
    static final int MOST_THREADS = 64;
    private static final long SWEEP_NANOS = TimeUnit.SECONDS.toNanos(1);

    private static final Set<Notice> PENDING = ConcurrentHashMap.newKeySet();
    /**
     * The top of a lock-free stack of notices whose native requests have completed. Any thread may push. Only the
     * dispatcher removes entries, and it takes the whole stack at once.
     */
    private static final AtomicReference<Notice> ENDED = new AtomicReference<>();
    private static final CallbackPool POOL = new CallbackPool("queuecore-when-below", MOST_THREADS);
    private static volatile Thread dispatcher;

    static {
        // The first compareAndSet links a VarHandle, which takes monitors inside the JDK. Trigger that now, because
        // `pushEnded` is called from native code and must not block.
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

    /**
     * Hands a notice to the dispatcher without locking or allocating. The push precedes the unpark, whose permit
     * persists, so a dispatcher that is just about to park still wakes up and finds the notice.
     */
    static void pushEnded(Notice notice) {
        do {
            notice.next = ENDED.get();
        } while (!ENDED.compareAndSet(notice.next, notice));
        LockSupport.unpark(dispatcher);
    }

    private static void dispatch() {
        long lastSweep = System.nanoTime();
        while (true) {
            // Clear any interrupt, or parkNanos would return immediately and this loop would spin.
            Thread.interrupted();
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
                // The heap is full, which the JVM may also report as an InternalError. Notices that did not reach the
                // pool are still in PENDING, so the next sweep retries them.
            }
        }
    }

    /** Unregisters the dispatcher if no notice is pending. Returns true if the dispatcher must now exit. */
    private static synchronized boolean tryRetire() {
        if (PENDING.isEmpty()) {
            dispatcher = null;
        }
        return dispatcher == null;
    }

    /** Empties the {@code ENDED} stack, and submits its notices to the pool in the order in which they were pushed. */
    private static void submitEnded() {
        Deque<Notice> oldestFirst = new ArrayDeque<>();
        for (Notice notice = ENDED.getAndSet(null); notice != null; notice = notice.next) {
            oldestFirst.addFirst(notice);
        }
        for (Notice notice : oldestFirst) {
            // Unlink the notice, or a callback that blocks would keep older notices and their trackers from being
            // garbage-collected.
            notice.next = null;
            submit(notice);
        }
    }

    /** Submits the pending notices whose wake-up was missed, for example because of a full heap or a stack overflow. */
    private static void sweep() {
        for (Notice notice : PENDING) {
            if (notice.isDue()) {
                submit(notice);
            }
        }
    }

    /**
     * Passes a notice to the pool if it is still pending. The notice leaves {@code PENDING} only afterwards, so that
     * the next sweep retries it if the pool runs out of memory. Only the dispatcher thread calls this method.
     */
    private static void submit(Notice notice) {
        if (PENDING.contains(notice)) {
            POOL.execute(notice);
            PENDING.remove(notice);
        }
    }
}
