package org.queuecore.bench;

import java.lang.management.CompilationMXBean;
import java.lang.management.ManagementFactory;
import java.util.concurrent.atomic.LongAdder;

/** Waits until a running workload has reached a steady throughput. */
final class WarmUp {
    private static final long WINDOW_MILLIS = 4000;
    private static final int MOST_WINDOWS = 45;
    /** A measurement window counts as steady only if its throughput is at most this multiple of the previous one's. */
    private static final double MOST_GROWTH = 1.05;
    /** A measurement window counts as steady only if the JIT compiler ran for at most this long during it. */
    private static final long MOST_COMPILATION_MILLIS = WINDOW_MILLIS / 10;

    private WarmUp() {
    }

    /** Returns after the first steady window. Exits if there is none, so that no result comes from a cold JVM. */
    static void awaitSteadyRate(LongAdder messages) throws InterruptedException {
        CompilationMXBean compiler = ManagementFactory.getCompilationMXBean();
        long inLastWindow = 0;
        for (int window = 0; window < MOST_WINDOWS; window++) {
            long messagesBefore = messages.sum();
            long compilationBefore = compiler.getTotalCompilationTime();
            Thread.sleep(WINDOW_MILLIS);
            long inWindow = messages.sum() - messagesBefore;
            long compilationMillis = compiler.getTotalCompilationTime() - compilationBefore;
            if (inWindow > 0 && inWindow <= inLastWindow * MOST_GROWTH && compilationMillis <= MOST_COMPILATION_MILLIS) {
                return;
            }
            inLastWindow = inWindow;
        }
        System.err.println("The rate is not steady after " + MOST_WINDOWS * WINDOW_MILLIS / 1000 + " s");
        System.exit(1); // An exception would leave the workload's threads running.
    }
}
