package org.queuecore.bench;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.openjdk.jmh.annotations.Benchmark;
import org.openjdk.jmh.annotations.BenchmarkMode;
import org.openjdk.jmh.annotations.Mode;
import org.openjdk.jmh.annotations.OutputTimeUnit;
import org.openjdk.jmh.annotations.Scope;
import org.openjdk.jmh.annotations.State;

/** Only the four atomic additions of {@link CounterBench}, on numbers of each thread's own. No counter that needs them is faster. */
@BenchmarkMode(Mode.Throughput)
@OutputTimeUnit(TimeUnit.SECONDS)
@State(Scope.Thread)
public class FloorBench {
    private final AtomicLong child = new AtomicLong();
    private final AtomicLong parent = new AtomicLong();

    @Benchmark
    public void message() {
        child.addAndGet(CounterBench.MESSAGE_BYTES);
        parent.addAndGet(CounterBench.MESSAGE_BYTES);
        child.addAndGet(-CounterBench.MESSAGE_BYTES);
        parent.addAndGet(-CounterBench.MESSAGE_BYTES);
    }

    /** Prints the messages per second. Arguments: "half", threads. */
    public static void main(String[] args) throws Exception {
        Jmh.printRate(FloorBench.class, args[0], Integer.parseInt(args[1]));
    }
}
