package org.queuecore;

/**
 * One call of {@link UsageTracker#admitAsync}: first a pending request, and after a grant the owner of its bytes. Keep
 * a granted admission with its message, and {@link #close} it when the message leaves memory. Any thread may call any
 * method.
 */
public final class Admission implements AutoCloseable {
    /** The result of an admission. A callback never sees {@link #PENDING}, and only {@link #GRANTED} counts bytes. */
    public enum Outcome {
        /** The callback has not started, and the admission has not been cancelled. */
        PENDING,
        /** The bytes are counted until the admission is closed. */
        GRANTED,
        /** The timeout expired while the tracker or an ancestor was full. */
        TIMED_OUT,
        /** {@link Admission#cancel} or {@link Admission#close} was called before the callback started. */
        CANCELLED,
        /** The tracker is closed, or the request had to wait while the tracker or an ancestor was stopped or closed. */
        STOPPED,
        /** The executor rejected the callback, which therefore runs on the thread that tried to submit it. */
        REJECTED
    }

    private final AdmissionRequest request;

    Admission(AdmissionRequest request) {
        this.request = request;
    }

    /**
     * Returns the outcome, which is decided when the callback starts or the admission is cancelled, and never changes
     * afterwards.
     *
     * @return the outcome, or {@link Outcome#PENDING} if there is none yet
     */
    public Outcome outcome() {
        return request.outcome();
    }

    /**
     * Returns whether the outcome is {@link Outcome#GRANTED}.
     *
     * @return true from the start of a successful callback on, even after {@link #close}
     */
    public boolean isGranted() {
        return outcome() == Outcome.GRANTED;
    }

    /**
     * Returns the size that was requested.
     *
     * @return the number of bytes, whatever the outcome
     */
    public long bytes() {
        return request.bytes;
    }

    /**
     * Cancels the admission unless its callback has started. This succeeds even if the tracker has already counted the
     * bytes, which it then releases. An event loop that cancels on a disconnect therefore never sees a grant afterwards.
     * The callback still runs, with {@link Outcome#CANCELLED}, but never inside this call.
     *
     * @return true if this call cancelled the admission; false if it already had an outcome, and nothing has changed
     */
    public boolean cancel() {
        return request.cancel();
    }

    /**
     * Cancels a pending admission, or releases the bytes of a granted one. It is harmless to call this method again,
     * after any other outcome, or after the tracker was closed. It never throws: if the bytes were also released with
     * {@link UsageTracker#decrease}, only {@link UsageStats#excessReleases} can report that.
     */
    @Override
    public void close() {
        request.close();
    }

    /**
     * Returns the size and the outcome, for logging.
     *
     * @return a single line, whose format may change between releases
     */
    @Override
    public String toString() {
        return "Admission[bytes=" + bytes() + ", outcome=" + outcome() + "]";
    }
}
