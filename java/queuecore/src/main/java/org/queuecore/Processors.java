package org.queuecore;

/**
 * Caches the CPU on which each thread last ran, so that {@link Counter} can choose a shard. Java cannot query the
 * current CPU, so the native slow path reports it.
 *
 * <p>A stale entry only costs performance, because two CPUs then use the same shard. When they contend on it, the
 * resulting native call corrects the entry. On aarch64 without rseq, that can take several hundred calls. Threads whose
 * IDs differ by a multiple of {@link #THREADS} share an entry.
 */
final class Processors {
    private static final int THREADS = 1 << 16;
    private static final byte[] CPUS = new byte[THREADS];

    private Processors() {
    }

    /** Returns the cached CPU number of the calling thread, truncated to a byte. */
    static int current() {
        return CPUS[thread()];
    }

    static void setCurrent(int cpu) {
        // Skip a redundant write, which would invalidate a cache line that other threads read.
        if (CPUS[thread()] != (byte) cpu) {
            CPUS[thread()] = (byte) cpu;
        }
    }

    @SuppressWarnings("deprecation") // Thread.threadId() exists since Java 19.
    private static int thread() {
        return (int) Thread.currentThread().getId() & THREADS - 1;
    }
}
