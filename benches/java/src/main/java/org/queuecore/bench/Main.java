package org.queuecore.bench;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Compares ActiveMQ as it is, with one {@code AtomicLong} per level, and with the agent. Each measurement has a virtual
 * machine of its own. The engines take turns, so that all of them suffer from the same disturbances.
 */
public final class Main {
    private static final int ROUNDS = Integer.getInteger("rounds", 5);
    private static final Pattern ROWS = Pattern.compile(System.getProperty("rows", ""));
    private static final Pattern RESULT = Pattern.compile("^result (.*)$", Pattern.MULTILINE);

    private final String[] unchanged;
    private final String[] atomic;
    private final String[] agent;
    private final String[] countingAgent;
    private final List<String> rows = new ArrayList<>();

    private Main(String agentJar, String atomicClasses) throws IOException {
        String classPath = System.getProperty("java.class.path");
        unchanged = new String[] {"-cp", classPath};
        atomic = new String[] {"-cp", atomicClasses + ":" + classPath};
        agent = new String[] {"-javaagent:" + agentJar, "-cp", classPath};
        Path countingClasses = Path.of(atomicClasses).resolveSibling("counting");
        SharedWrites.writeCountingTracker(agentJar, countingClasses);
        countingAgent = new String[] {"-javaagent:" + agentJar, "-cp", countingClasses + ":" + classPath};
    }

    /** Arguments: the agent's jar, the folder with the atomic {@code MemoryUsage}, the file for the results. */
    public static void main(String[] args) throws Exception {
        Main main = new Main(args[0], args[1]);
        for (int threads : new int[] {1, 2, 4, 8}) {
            main.compareCounters("jmh_" + threads + "t", "half", threads);
        }
        main.compareCounters("jmh_limit_4t", "limit", 4);
        for (int threads : new int[] {1, 8, 22}) {
            main.compareBrokers("broker_topic_" + threads + "t", "topic", threads);
        }
        main.compareBrokers("broker_limit_16t", "limit", 16);
        main.compare("broker_same_engine", BrokerBench.class, "topic", 8, main.unchanged, main.unchanged);
        for (int queues : new int[] {16, 160}) {
            main.compare("counters_" + queues + "_queues", QueueCounterBench.class, "queue", queues, main.agent, main.atomic);
        }
        main.countSharedWrites("shared_writes_counters", QueueCounterBench.class, 16);
        main.compareBrokers("broker_queue_8t", "queue", 8);
        main.countSharedWrites("shared_writes_broker", BrokerBench.class, 8);
        String[] uncached = {"-Duncached=true", main.unchanged[0], main.unchanged[1]};
        main.compare("uncached_queue_8t", BrokerBench.class, "queue", 8, uncached, main.unchanged);
        main.compare("uncached_synced_8t", BrokerBench.class, "synced", 8, uncached, main.unchanged);
        main.countParks("parks_topic_600t", 600);
        Path file = Path.of(args[2]);
        Files.createDirectories(file.toAbsolutePath().getParent());
        Files.writeString(file, "{\"rows\": [\n" + String.join(",\n", main.rows) + "\n]}\n");
    }

    private void compareCounters(String name, String usage, int threads) throws Exception {
        String release = System.getProperty("release", "");
        String[] other = release.isEmpty() ? atomic : new String[] {"-javaagent:" + release, unchanged[0], unchanged[1]};
        compare(name, CounterBench.class, usage, threads, agent, other);
    }

    private void compareBrokers(String name, String workload, int producers) throws Exception {
        compare(name, BrokerBench.class, workload, producers, agent, atomic, unchanged);
    }

    /** Reports the first engine against the best of the others. */
    private void compare(String name, Class<?> bench, String workload, int threads, String[]... engines) throws Exception {
        if (ROWS.matcher(name).find()) {
            double[][] rates = measure(bench, workload, threads, engines);
            double best = Arrays.stream(rates).skip(1).mapToDouble(Main::median).max().orElseThrow();
            report(name, median(rates[0]) / best, "times");
            System.out.print("; thousand messages/s:");
            for (double[] rate : rates) {
                System.out.printf(Locale.ROOT, " %.1f (%.1f to %.1f)", median(rate) / 1000, rate[0] / 1000, rate[ROUNDS - 1] / 1000);
            }
            System.out.println();
        }
    }

    private void countSharedWrites(String name, Class<?> bench, int threads) throws Exception {
        if (ROWS.matcher(name).find()) {
            double[] percents = measure(bench, "queue", threads, countingAgent)[0];
            report(name, median(percents), "percent");
            System.out.printf(Locale.ROOT, " (%.2f to %.2f)%n", percents[0], percents[ROUNDS - 1]);
        }
    }

    private void countParks(String name, int threads) throws Exception {
        if (ROWS.matcher(name).find()) {
            double[][] parks = measure(ParkBench.class, "topic", threads, unchanged, agent);
            for (int i = 0; i < parks.length; i++) {
                report(name + (i == 0 ? "_unchanged" : "_agent"), median(parks[i]), "per million messages");
                System.out.printf(Locale.ROOT, " (%.0f to %.0f)%n", parks[i][0], parks[i][ROUNDS - 1]);
            }
        }
    }

    private void report(String name, double value, String unit) {
        rows.add(String.format(Locale.ROOT, "  {\"name\": \"%s\", \"value\": %.3f, \"unit\": \"%s\"}", name, value, unit));
        System.out.printf(Locale.ROOT, "%-27s %5.2f %s", name, value, unit);
    }

    private static double median(double[] sorted) {
        return sorted[sorted.length / 2];
    }

    /** Returns the sorted results of each engine. */
    private static double[][] measure(Class<?> bench, String workload, int threads, String[]... engines) throws Exception {
        double[][] rates = new double[engines.length][ROUNDS];
        for (int round = 0; round < ROUNDS; round++) {
            for (int i = 0; i < engines.length; i++) {
                int engine = (i + round) % engines.length;
                rates[engine][round] = run(bench, workload, threads, engines[engine]);
            }
        }
        Arrays.stream(rates).forEach(Arrays::sort);
        return rates;
    }

    private static double run(Class<?> bench, String workload, int threads, String[] engine)
            throws IOException, InterruptedException {
        List<String> command = new ArrayList<>(List.of(System.getProperty("java.home") + "/bin/java", "-Xmx2g"));
        if (bench == BrokerBench.class) {
            // Threads wait for the compiler. Otherwise it competes with all of them, and is not ready for 10 to 20 s.
            command.add("-Xbatch");
        }
        command.addAll(List.of(engine));
        command.addAll(List.of(bench.getName(), workload, Integer.toString(threads)));
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        Matcher result = RESULT.matcher(output);
        if (process.waitFor() != 0 || !result.find()) {
            throw new IOException(String.join(" ", command) + " has failed: " + output);
        }
        return Double.parseDouble(result.group(1));
    }
}
