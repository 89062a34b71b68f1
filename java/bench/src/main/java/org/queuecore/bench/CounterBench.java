package org.queuecore.bench;

import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.apache.activemq.usage.MemoryUsage;
import org.openjdk.jmh.annotations.Benchmark;
import org.openjdk.jmh.annotations.BenchmarkMode;
import org.openjdk.jmh.annotations.Mode;
import org.openjdk.jmh.annotations.OutputTimeUnit;
import org.openjdk.jmh.annotations.Param;
import org.openjdk.jmh.annotations.Scope;
import org.openjdk.jmh.annotations.Setup;
import org.openjdk.jmh.annotations.State;
import org.openjdk.jmh.infra.ThreadParams;

/** Measures a broker's per-message memory accounting, with 16 destinations that share the broker's limit. */
@BenchmarkMode(Mode.Throughput)
@OutputTimeUnit(TimeUnit.SECONDS)
public class CounterBench {
    static final long LIMIT = 123_000_000_000L;
    static final int MESSAGE_BYTES = 1024;
    static final int DESTINATIONS = 16;
    static final long HALF_FULL = LIMIT / 1000 * 485;

    /** The counters of all threads. */
    @State(Scope.Benchmark)
    public static class Counters {
        /**
         * The scenario: memory is half full, or every message crosses the limit. The latter has two variants, one after
         * a producer has waited and one with a listener.
         */
        @Param({"half", "limit", "waited", "listener"})
        public String usage;

        private final MemoryUsage parent = new MemoryUsage(null, "parent");
        private final MemoryUsage[] children = new MemoryUsage[DESTINATIONS];

        @Setup
        public void create() throws InterruptedException {
            parent.setLimit(LIMIT);
            parent.start();
            for (int i = 0; i < children.length; i++) {
                children[i] = new MemoryUsage(parent, "child");
                children[i].start();
            }
            parent.increaseUsage(usage.equals("half") ? HALF_FULL : LIMIT - MESSAGE_BYTES / 2);
            if (usage.equals("waited")) {
                parent.increaseUsage(MESSAGE_BYTES);
                parent.waitForSpace(1);
                parent.decreaseUsage(MESSAGE_BYTES);
            } else if (usage.equals("listener")) {
                // Drop the events, because delivering them would cost far more than the accounting.
                parent.setExecutor(new ThreadPoolExecutor(0, 1, 0, TimeUnit.SECONDS, new SynchronousQueue<>()) {
                    @Override
                    public void execute(Runnable event) {
                    }
                });
                parent.addUsageListener((level, from, to) -> { });
            }
        }
    }

    /** The counter of one thread. */
    @State(Scope.Thread)
    public static class Counter {
        private MemoryUsage parent;
        private MemoryUsage child;

        @Setup
        public void find(Counters counters, ThreadParams thread) {
            parent = counters.parent;
            child = counters.children[thread.getThreadIndex() % counters.children.length];
        }
    }

    @Benchmark
    public int message(Counter counter) {
        counter.child.increaseUsage(MESSAGE_BYTES);
        int result = counter.child.isFull() ? 1 : 0;
        result += counter.child.getPercentUsage();
        result += counter.parent.isFull() ? 1 : 0;
        counter.child.decreaseUsage(MESSAGE_BYTES);
        return result;
    }

    /** Prints the throughput in messages per second. The arguments are the scenario and the number of threads. */
    public static void main(String[] args) throws Exception {
        Jmh.printRate(CounterBench.class, args[0], Integer.parseInt(args[1]));
    }
}
