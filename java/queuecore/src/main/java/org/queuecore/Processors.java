package org.queuecore;

/**
 * The processor on which each thread was last seen. Java does not know it; native calls return it.
 *
 * <p>An old entry costs time, but does no harm: two processors then use the same word of a tracker. When they collide on it, a native
 * call follows, and corrects the entry. On aarch64 without rseq, that can take several hundred calls. Threads whose numbers
 * differ by a multiple of {@link #THREADS} share an entry.
 */
final class Processors {
    private static final int THREADS = 1 << 16;
    private static final byte[] PROCESSORS = new byte[THREADS];

    private Processors() {
    }

    /** Returns the number of the current thread's processor, or its lowest bits. */
    static int current() {
        return PROCESSORS[thread()];
    }

    static void setCurrent(int processor) {
        // No write if nothing changes: other threads read the same cache line.
        if (PROCESSORS[thread()] != (byte) processor) {
            PROCESSORS[thread()] = (byte) processor;
        }
    }

    @SuppressWarnings("deprecation") // Thread.threadId() exists since Java 19.
    private static int thread() {
        return (int) Thread.currentThread().getId() & THREADS - 1;
    }
}
