package org.queuecore;

import java.util.NavigableSet;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;

/**
 * Carries the outcomes of {@link UsageTracker#admitAsync} and {@link UsageTracker#whenBelow} from the native library to
 * background threads, and watches the deadlines of admissions.
 *
 * <p>An outcome leads to the application's code, which may block. The thread that releases memory cannot run that code,
 * because it learns of the outcome in a callback from native code, where it must neither lock nor allocate (see
 * {@link Request}). That rules out even submitting to an executor. The thread therefore only pushes the
 * {@link AsyncRequest} onto a lock-free stack and unparks a <i>dispatcher</i> thread, which hands the request over to a
 * {@link CallbackPool}.
 *
 * <p>A full heap or a stack overflow can interrupt that hand-over, so the dispatcher also <i>sweeps</i> all pending
 * requests once per second. The dispatcher and the pools' threads start on demand, and exit when they have no work.
 *
 * <h2>Invariants</h2>
 *
 * <ol>
 * <li>A request enters {@code PENDING} before its native request is made, and stays there at least until a pool has
 *     accepted it, or nothing remains to be done for it. The sweep therefore finds any request whose hand-over failed.
 * <li>A dispatcher is running whenever a request is pending. {@link #add} and {@link #tryRetire} both hold the class's
 *     monitor, so the dispatcher cannot exit just as another thread adds a request.
 * <li>{@link #pushEnded} takes no monitor. Native code calls it, and blocking there could deadlock virtual threads, as
 *     {@link Native} explains.
 * <li>The dispatcher runs no application code, so no callback can delay a timeout. It calls a request's methods without
 *     the class's monitor, which {@link AdmissionLine} takes while it holds its own.
 * <li>{@link #remove} also removes the deadline, so a long timeout keeps nothing reachable once its request has ended.
 * </ol>
 */
final class Notices {
    static final int MOST_THREADS = 64;
    private static final long SWEEP_NANOS = TimeUnit.SECONDS.toNanos(1);
    /** Timeouts from this length on, 146 years, never expire. Shorter ones keep differences of deadlines from overflowing. */
    private static final long FOREVER_NANOS = Long.MAX_VALUE / 2;

    private static final Set<AsyncRequest> PENDING = ConcurrentHashMap.newKeySet();
    /** The pending requests that have a deadline, with the earliest first. Guarded by the class's monitor. */
    private static final NavigableSet<AsyncRequest> TIMERS = new TreeSet<>((one, other) ->
            Long.signum(one.deadline != other.deadline ? one.deadline - other.deadline : one.timerNumber - other.timerNumber));
    /**
     * The top of a lock-free stack of requests that the native library has completed. Any thread may push. Only the
     * dispatcher removes entries, and it takes the whole stack at once.
     */
    private static final AtomicReference<AsyncRequest> ENDED = new AtomicReference<>();
    private static volatile Thread dispatcher;
    private static long lastTimerNumber;

    static {
        // The first call of each method links a VarHandle, which allocates and takes monitors inside the JDK. Trigger
        // that now, because `pushEnded` is called from native code and must not block.
        ENDED.compareAndSet(null, null);
        ENDED.getAndSet(null);
    }

    private Notices() {
    }

    /** Registers a request. A timeout of {@code Long.MAX_VALUE} means none. If this method throws, call {@link #remove}. */
    static synchronized void add(AsyncRequest request, long timeoutNanos) {
        if (dispatcher == null) {
            dispatcher = Daemons.start("queuecore-notices", Notices::dispatch);
        }
        PENDING.add(request);
        if (timeoutNanos < FOREVER_NANOS) {
            request.deadline = System.nanoTime() + Math.max(timeoutNanos, 0);
            request.timerNumber = ++lastTimerNumber;
            TIMERS.add(request);
            // The dispatcher finds a later deadline in time, because it wakes up for each sweep.
            if (timeoutNanos < SWEEP_NANOS && TIMERS.first() == request) {
                LockSupport.unpark(dispatcher);
            }
        }
    }

    static synchronized void remove(AsyncRequest request) {
        if (request.timerNumber != 0) {
            TIMERS.remove(request);
        }
        PENDING.remove(request);
    }

    static boolean isPending(AsyncRequest request) {
        return PENDING.contains(request);
    }

    /**
     * Hands a request to the dispatcher without locking or allocating. The push precedes the unpark, whose permit
     * persists, so a dispatcher that is just about to park still wakes up and finds the request.
     */
    static void pushEnded(AsyncRequest request) {
        do {
            request.next = ENDED.get();
        } while (!ENDED.compareAndSet(request.next, request));
        LockSupport.unpark(dispatcher);
    }

    private static void dispatch() {
        long nextSweep = System.nanoTime() + SWEEP_NANOS;
        while (true) {
            try {
                // Clear any interrupt, or parkNanos would return immediately and this loop would spin.
                Thread.interrupted();
                LockSupport.parkNanos(nextWakeUp(nextSweep) - System.nanoTime());
                handOverEnded();
                timeOutExpired();
                if (System.nanoTime() - nextSweep >= 0) {
                    nextSweep = System.nanoTime() + SWEEP_NANOS;
                    if (ENDED.get() == null && tryRetire()) {
                        return;
                    }
                    sweep();
                }
            } catch (VirtualMachineError e) {
                // The heap is full, which the JVM may also report as an InternalError. Requests that did not reach a
                // pool are still in PENDING, so the next sweep retries them.
            }
        }
    }

    private static synchronized long nextWakeUp(long nextSweep) {
        return TIMERS.isEmpty() || nextSweep - TIMERS.first().deadline < 0 ? nextSweep : TIMERS.first().deadline;
    }

    /** Unregisters the dispatcher if no request is pending. Returns true if the dispatcher must now exit. */
    private static synchronized boolean tryRetire() {
        if (PENDING.isEmpty()) {
            dispatcher = null;
        }
        return dispatcher == null;
    }

    /** Empties the {@code ENDED} stack, and hands its requests over in the order in which they were pushed. */
    private static void handOverEnded() {
        AsyncRequest oldest = null;
        for (AsyncRequest request = ENDED.getAndSet(null); request != null;) {
            AsyncRequest older = request.next;
            request.next = oldest;
            oldest = request;
            request = older;
        }
        while (oldest != null) {
            AsyncRequest request = oldest;
            oldest = request.next;
            // Unlink the request, or a queued message would keep other requests and their trackers reachable.
            request.next = null;
            request.handOver();
        }
    }

    private static void timeOutExpired() {
        long now = System.nanoTime();
        for (AsyncRequest request = takeExpired(now); request != null; request = takeExpired(now)) {
            request.timeOut();
        }
    }

    private static synchronized AsyncRequest takeExpired(long now) {
        if (TIMERS.isEmpty() || now - TIMERS.first().deadline < 0) {
            return null;
        }
        // Unlike pollFirst, these calls allocate nothing.
        AsyncRequest request = TIMERS.first();
        TIMERS.remove(request);
        return request;
    }

    /** Finds the pending requests whose wake-up was missed, for example because of a full heap or a stack overflow. */
    private static void sweep() {
        for (AsyncRequest request : PENDING) {
            request.poll();
        }
    }
}
