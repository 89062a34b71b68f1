package org.queuecore.bench;

import java.util.concurrent.TimeUnit;
import org.openjdk.jmh.annotations.Benchmark;
import org.openjdk.jmh.annotations.BenchmarkMode;
import org.openjdk.jmh.annotations.Mode;
import org.openjdk.jmh.annotations.OutputTimeUnit;
import org.openjdk.jmh.annotations.Scope;
import org.openjdk.jmh.annotations.Setup;
import org.openjdk.jmh.annotations.State;
import org.openjdk.jmh.infra.ThreadParams;
import org.queuecore.UsageTracker;

/** Runs the workload of {@link CounterBench} directly on {@link UsageTracker}, at half of the memory limit. */
@BenchmarkMode(Mode.Throughput)
@OutputTimeUnit(TimeUnit.SECONDS)
public class TrackerBench {
    /** The trackers of all threads. */
    @State(Scope.Benchmark)
    public static class Trackers {
        private final UsageTracker parent = new UsageTracker(CounterBench.LIMIT);
        private final UsageTracker[] children = new UsageTracker[CounterBench.DESTINATIONS];

        @Setup
        public void create() {
            for (int i = 0; i < children.length; i++) {
                children[i] = new UsageTracker(CounterBench.LIMIT, parent);
            }
            parent.increase(CounterBench.HALF_FULL);
        }
    }

    /** The tracker of one thread. */
    @State(Scope.Thread)
    public static class Tracker {
        private UsageTracker parent;
        private UsageTracker child;

        @Setup
        public void find(Trackers trackers, ThreadParams thread) {
            parent = trackers.parent;
            child = trackers.children[thread.getThreadIndex() % trackers.children.length];
        }
    }

    @Benchmark
    public int message(Tracker tracker) {
        tracker.child.increase(CounterBench.MESSAGE_BYTES);
        int result = tracker.child.isFull() ? 1 : 0;
        result += tracker.child.percent();
        result += tracker.parent.isFull() ? 1 : 0;
        tracker.child.decrease(CounterBench.MESSAGE_BYTES);
        return result;
    }

    /** Prints the throughput in messages per second. The arguments are "half" and the number of threads. */
    public static void main(String[] args) throws Exception {
        Jmh.printRate(TrackerBench.class, args[0], Integer.parseInt(args[1]));
    }
}
