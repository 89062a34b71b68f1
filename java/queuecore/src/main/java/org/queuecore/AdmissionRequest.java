package org.queuecore;

import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import java.util.function.Consumer;
import org.queuecore.Admission.Outcome;

/**
 * The state behind an {@link Admission}, and the task that its executor runs. This class decides the outcome and who
 * releases the bytes, while {@link AdmissionLine} decides when the task is submitted. It is separate from
 * {@code Admission} so that applications can neither run the task nor hold its monitor.
 *
 * <h2>Invariants</h2>
 *
 * <ol>
 * <li><b>The outcome is set once,</b> under this object's monitor, by {@link #cancel} or at the start of the callback.
 *     A grant by the native tracker ({@code isReserved}) is only provisional until then.
 * <li><b>The callback runs once.</b> Every request is submitted once, whatever its outcome. The thread that starts the
 *     callback clears the field under the monitor, which covers an executor that both throws and runs the task. It also
 *     keeps a queued message from retaining its producer's connection.
 * <li><b>Counted bytes are released once,</b> by {@link #release}. Every path to an outcome other than {@code GRANTED}
 *     calls that method after the native request has ended, so that no grant can follow.
 * <li><b>Application code runs with none of the library's monitors held, and never below a native frame.</b> Only the
 *     caller of {@code admitAsync} and pool threads call {@link #submit}.
 * </ol>
 *
 * <p>The lock order is the line's monitor, then this object's, then those of {@link Lifetime}.
 */
final class AdmissionRequest extends AsyncRequest implements Runnable {
    final Admission admission = new Admission(this);
    final long bytes;
    /** A strong reference, which keeps the {@code Cleaner} from closing the tracker while the admission is in use. */
    private final UsageTracker tracker;
    /** Used once, by the thread that calls {@link #submit}. */
    private Executor executor;
    private Consumer<Admission> callback;
    private volatile Outcome outcome = Outcome.PENDING;
    /** Whether the bytes have been subtracted again after a grant by the native tracker. */
    private boolean isReleased;
    /** Set before the request is submitted. A request that has neither timed out nor been granted was stopped. */
    volatile boolean hasTimedOut;

    // The line's monitor guards these fields. `list` is null while the request is not in the line.
    long ticket;
    AdmissionLine.RequestList list;
    AdmissionRequest earlier;
    AdmissionRequest later;

    AdmissionRequest(UsageTracker tracker, long bytes, Executor executor, Consumer<Admission> callback) {
        this.tracker = tracker;
        this.bytes = bytes;
        this.executor = executor;
        this.callback = callback;
    }

    Outcome outcome() {
        return outcome;
    }

    @Override
    void handOver() {
        tracker.admissions.advance(this);
    }

    @Override
    void poll() {
        tracker.admissions.poll(this);
    }

    @Override
    void timeOut() {
        tracker.admissions.timeOut(this);
    }

    /** Passes the callback to the executor, or runs it here if the executor rejects it. This method never throws. */
    void submit() {
        Executor target = executor;
        executor = null;
        try {
            target.execute(this);
        } catch (Throwable failure) {
            // An executor that runs tasks on the calling thread also passes on what the callback has thrown.
            boolean wasRejected = false;
            try {
                wasRejected = runCallback(true);
            } catch (Throwable callbackFailure) {
                report(callbackFailure);
                wasRejected = true;
            }
            if (!wasRejected || !(failure instanceof RejectedExecutionException)) {
                report(failure);
            }
        }
    }

    private static void report(Throwable failure) {
        try {
            Thread thread = Thread.currentThread();
            thread.getUncaughtExceptionHandler().uncaughtException(thread, failure);
        } catch (Throwable e) {
            // Like the JVM, ignore what the handler throws. The thread may have further admissions to submit.
        }
    }

    @Override
    public void run() {
        runCallback(false);
    }

    /** Runs the callback and returns true, unless it has been started before. */
    private boolean runCallback(boolean wasRejected) {
        Consumer<Admission> target = decideOutcome(wasRejected);
        if (target == null) {
            return false;
        }
        try {
            target.accept(admission);
        } catch (Throwable e) {
            release();
            throw e;
        }
        return true;
    }

    /** Makes the outcome final, and returns the callback, or null if another thread has taken it. */
    private synchronized Consumer<Admission> decideOutcome(boolean wasRejected) {
        Consumer<Admission> target = callback;
        if (target == null) {
            return null;
        }
        if (outcome == Outcome.PENDING) {
            if (wasRejected) {
                outcome = Outcome.REJECTED;
            } else if (hasTimedOut) {
                outcome = Outcome.TIMED_OUT;
            } else {
                // Withdraw the grant if the tracker has been closed since, so that no message enters a deleted queue.
                outcome = isReserved && !tracker.isClosed() ? Outcome.GRANTED : Outcome.STOPPED;
            }
        }
        if (outcome != Outcome.GRANTED) {
            release();
        } else if (isReleased) {
            // AdmissionLine.poll has released the bytes while this request waited for its turn.
            tracker.increase(bytes);
            isReleased = false;
        }
        callback = null;
        return target;
    }

    boolean cancel() {
        synchronized (this) {
            if (outcome != Outcome.PENDING) {
                return false;
            }
            outcome = Outcome.CANCELLED;
        }
        tracker.admissions.withdraw(this);
        release();
        return true;
    }

    void close() {
        if (outcome != Outcome.PENDING || !cancel()) {
            release();
        }
    }

    /**
     * Subtracts the bytes if they are counted. The monitor is held throughout, so that a callback or a second
     * {@code close} on another thread cannot proceed while the bytes are still counted.
     */
    synchronized void release() {
        if (isReserved && !isReleased) {
            tracker.releaseGrant(bytes);
            isReleased = true;
        }
    }
}
