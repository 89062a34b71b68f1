package org.queuecore;

/**
 * Submits the callbacks of one tracker's asynchronous admissions to their executors, with the granted ones in the order
 * of the calls. The native tracker decides when a request is granted. But a grant takes a while to reach its executor,
 * during which a later call could be granted at once, and would reorder the messages of a connection.
 *
 * <pre>
 * admitAsync --+-- the line is empty, and no wait is needed: the caller submits -------------------+--&gt; executor
 *              |                                                                                   |
 *              +--&gt; waiting --(granted and first in line, or failed)--&gt; ready --(a pool thread) ---+
 * </pre>
 *
 * <p>The native library reports an outcome to the dispatcher of {@link Notices}, which also watches the deadlines. The
 * dispatcher moves requests to {@code ready}, but leaves the submitting to a pool thread, because an executor may block
 * or run the callback itself. That pool is not the one of {@code whenBelow}, whose callbacks may occupy all its threads.
 *
 * <h2>Invariants</h2>
 *
 * <p>This object's monitor guards both lists. Moving a request between them allocates nothing, and so works with a full
 * heap.
 *
 * <ol>
 * <li>{@code waiting} is in the order of the calls, and so are the native requests, because {@link #add} makes them
 *     under the monitor. A granted request leaves that list only from the front, and a failed one from anywhere.
 * <li>A request enters {@code ready} only after its native request has ended.
 * <li>One thread at a time submits the requests in {@code ready}, and removes each only after the executor has returned.
 *     So if {@link #isEmpty} is true, a new call cannot overtake an earlier one.
 * <li>A request is registered with {@code Notices} for as long as it is in the line. If a wake-up is missed, or no pool
 *     thread can be started, the next {@link #poll} therefore tries again.
 * </ol>
 */
final class AdmissionLine implements Runnable {
    private static final CallbackPool POOL = new CallbackPool("queuecore-admissions", Notices.MOST_THREADS);

    private final UsageTracker tracker;
    /** Both lists are allocated by the first request that enters the line. */
    private RequestList waiting;
    private RequestList ready;
    /** The number of requests in both lists. Written under the monitor. */
    private volatile int size;
    /** Whether {@link #run} is queued in the pool or running. */
    private boolean isSubmitting;

    AdmissionLine(UsageTracker tracker) {
        this.tracker = tracker;
    }

    boolean isEmpty() {
        return size == 0;
    }

    /** Makes the native request, and appends it to the line. If this method throws, it has done neither. */
    synchronized void add(AdmissionRequest request, long timeoutNanos) {
        if (ready == null) {
            waiting = new RequestList();
            ready = new RequestList();
        }
        try {
            Notices.add(request, timeoutNanos);
            request.ticket = tracker.requestAdmission(request);
        } catch (Throwable e) {
            Notices.remove(request);
            throw e;
        }
        if (request.ticket == Request.GRANTED || request.ticket == Request.REFUSED) {
            request.isReserved = request.ticket == Request.GRANTED;
            request.hasEnded = true;
        }
        waiting.append(request);
        size++;
        advance(request);
    }

    /** Moves {@code request} to {@code ready} if it has failed, and then all granted requests whose turn has come. */
    synchronized void advance(AdmissionRequest request) {
        if (request.list == waiting && request.hasEnded && !request.isReserved) {
            makeReady(request);
        }
        while (waiting.first != null && waiting.first.hasEnded) {
            makeReady(waiting.first);
        }
        if (ready.first != null && !isSubmitting) {
            try {
                POOL.execute(this);
                isSubmitting = true;
            } catch (VirtualMachineError e) {
                // The next poll tries again. The caller must not fail, because its request has taken effect.
            }
        }
    }

    private void makeReady(AdmissionRequest request) {
        waiting.remove(request);
        ready.append(request);
    }

    /**
     * Ends a request that was cancelled or has timed out. The tracker may have granted it just before, so the caller has
     * to release its bytes afterwards.
     */
    synchronized void withdraw(AdmissionRequest request) {
        if (request.list != null && request.list == waiting) {
            if (!request.hasEnded) {
                tracker.cancelRequest(request.ticket);
                request.hasEnded = true;
            }
            makeReady(request);
            advance(request);
        }
    }

    /** Fails a request whose deadline has passed, unless it is granted and its turn has come. */
    synchronized void timeOut(AdmissionRequest request) {
        advance(request);
        if (request.list == waiting) {
            request.hasTimedOut = true;
            withdraw(request);
            request.release();
        }
    }

    synchronized void poll(AdmissionRequest request) {
        if (request.list == null) {
            Notices.remove(request);
            return;
        }
        if (request == waiting.first) {
            // A thread that released memory may have overflowed its stack before it could call the library.
            tracker.tick();
        }
        advance(request);
        if (request.list == waiting && request != waiting.first && request.hasEnded) {
            // This request is granted, but an earlier one still waits. The native tracker lets that happen in a rare
            // race, while the earlier request moves from one full level to another. If this request's bytes kept the
            // tracker full, each would wait for the other. So release them, to be counted again when the callback
            // starts, even though they may then exceed the limit.
            request.release();
        }
    }

    /** Submits the ready requests, on a pool thread. */
    @Override
    public void run() {
        for (AdmissionRequest request = nextAfter(null); request != null; request = nextAfter(request)) {
            Thread.interrupted(); // An executor may have run the previous callback on this thread.
            request.submit();
        }
    }

    /** Removes the request that has been submitted, if any. Returns the next one, or null if the thread must stop. */
    private synchronized AdmissionRequest nextAfter(AdmissionRequest submitted) {
        if (submitted != null) {
            ready.remove(submitted);
            size--;
            try {
                Notices.remove(submitted);
            } catch (VirtualMachineError e) {
                // The next poll removes it.
            }
        }
        isSubmitting = ready.first != null;
        return ready.first;
    }

    /** A doubly linked list whose links are fields of the requests. */
    static final class RequestList {
        private AdmissionRequest first;
        private AdmissionRequest last;

        private void append(AdmissionRequest request) {
            request.list = this;
            request.earlier = last;
            if (last == null) {
                first = request;
            } else {
                last.later = request;
            }
            last = request;
        }

        private void remove(AdmissionRequest request) {
            if (request.earlier == null) {
                first = request.later;
            } else {
                request.earlier.later = request.later;
            }
            if (request.later == null) {
                last = request.earlier;
            } else {
                request.later.earlier = request.earlier;
            }
            request.list = null;
            request.earlier = null;
            request.later = null;
        }
    }
}
