package org.queuecore.bench;

import org.openjdk.jmh.runner.Runner;
import org.openjdk.jmh.runner.RunnerException;
import org.openjdk.jmh.runner.options.OptionsBuilder;
import org.openjdk.jmh.runner.options.TimeValue;
import org.openjdk.jmh.runner.options.VerboseMode;

/** Runs one benchmark with JMH. */
final class Jmh {
    private Jmh() {
    }

    static void printRate(Class<?> bench, String usage, int threads) throws RunnerException {
        // The JIT compiler shares the CPUs with the benchmark's threads, so more threads require a longer warm-up.
        int crowding = Math.max(1, Math.min(threads / Runtime.getRuntime().availableProcessors(), 3));
        // This JVM was started for a single measurement, so JMH need not fork another one.
        Runner runner = new Runner(new OptionsBuilder()
                .include(bench.getName())
                .param("usage", usage)
                .threads(threads)
                .forks(0)
                .shouldFailOnError(true)
                .warmupIterations(6)
                .warmupTime(TimeValue.milliseconds(300L * crowding))
                .measurementIterations(3)
                .measurementTime(TimeValue.milliseconds(300))
                .verbosity(VerboseMode.SILENT)
                .build());
        System.out.println("result " + runner.run().iterator().next().getPrimaryResult().getScore());
    }
}
