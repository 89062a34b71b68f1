package org.queuecore.bench;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;

/** One row of results: a workload measured with several engines, interleaved so that noise affects them equally. */
final class Row {
    /** The unit of a benchmark's result, with the label and scale used to print it. */
    enum Unit {
        MILLIONS("million messages/s", 1e6), THOUSANDS("thousand messages/s", 1e3);

        private final String label;
        private final double divisor;

        Unit(String label, double divisor) {
            this.label = label;
            this.divisor = divisor;
        }
    }

    private static final int ROUNDS = Integer.getInteger("rounds", 5);
    private static final int WINDOWS_PER_BROKER = 8;

    final String name;
    private final String workload;
    private final int threads;
    private final Unit unit;
    private final List<Engine> engines = new ArrayList<>();
    private final List<Class<?>> benches = new ArrayList<>();

    Row(String name, String workload, int threads, Unit unit) {
        this.name = name + "_" + threads + "t";
        this.workload = workload;
        this.threads = threads;
        this.unit = unit;
    }

    /** Adds engines to the row. The row's first engine is the baseline for the others. */
    Row with(Class<?> bench, Engine... more) {
        for (Engine engine : more) {
            engines.add(engine);
            benches.add(bench);
        }
        return this;
    }

    /** Measures and prints the row. Returns a JSON object for each engine. */
    List<String> run() throws IOException, InterruptedException {
        double[][] results = new double[engines.size()][ROUNDS];
        for (int round = 0; round < ROUNDS; round++) {
            double[] ofRound = benches.get(0) == BrokerBench.class ? measureBrokers(round) : measureOnce(round);
            for (int i = 0; i < engines.size(); i++) {
                results[i][round] = ofRound[i] / unit.divisor;
            }
        }
        System.out.println(name + ": " + unit.label);
        List<String> objects = new ArrayList<>();
        for (int i = 0; i < engines.size(); i++) {
            double[] own = results[i];
            double[] ratios = new double[ROUNDS];
            Arrays.setAll(ratios, round -> own[round] / results[0][round]);
            String ratio = i == 0 ? "" : spread(ratios) + " times " + engines.get(0).name;
            System.out.printf("  %-18s %-32s %s%n", engines.get(i).name, spread(own), ratio);
            objects.add(String.format(Locale.ROOT, "  {\"name\": \"%s\", \"engine\": \"%s\", \"value\": %.3f, \"unit\": \"%s\"}",
                    name, engines.get(i).name, sorted(own)[ROUNDS / 2], unit.label));
        }
        return objects;
    }

    /** Measures each engine once. The order rotates with each round, so that no engine always runs first. */
    private double[] measureOnce(int round) throws IOException, InterruptedException {
        double[] results = new double[engines.size()];
        for (int turn = 0; turn < engines.size(); turn++) {
            int i = (turn + round) % engines.size();
            results[i] = engines.get(i).run(benches.get(i), workload, threads);
        }
        return results;
    }

    /**
     * Measures a whole broker with each engine. During one warm-up, the machine's speed drifts by more than the engines
     * differ, so all brokers are warmed up first and then measured alternately in short windows.
     */
    private double[] measureBrokers(int round) throws IOException, InterruptedException {
        RunningBroker[] brokers = new RunningBroker[engines.size()];
        for (int turn = 0; turn < brokers.length; turn++) {
            int i = (turn + round) % brokers.length;
            brokers[i] = engines.get(i).startBroker(workload, threads);
        }
        double[] means = new double[brokers.length];
        for (int turn = 0; turn < WINDOWS_PER_BROKER * brokers.length; turn++) {
            int i = (turn + round) % brokers.length;
            means[i] += brokers[i].measure() / WINDOWS_PER_BROKER;
        }
        for (RunningBroker broker : brokers) {
            broker.stop();
        }
        return means;
    }

    private static String spread(double[] values) {
        double[] sorted = sorted(values);
        return String.format(Locale.ROOT, "%8.2f (%.2f to %.2f)", sorted[ROUNDS / 2], sorted[0], sorted[ROUNDS - 1]);
    }

    private static double[] sorted(double[] values) {
        return Arrays.stream(values).sorted().toArray();
    }
}
