package org.queuecore.bench;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.queuecore.bench.Row.Unit;

/** Compares stock ActiveMQ, ActiveMQ with the {@code AtomicLong} of its pull request, and ActiveMQ with the agent. */
public final class Main {
    private final Engine unchanged = new Engine("unchanged", "");
    private final Engine pullRequest;
    private final Engine dividingOnce;
    private final Engine agent;
    private final Engine tracker;
    private final List<Row> rows = new ArrayList<>();

    private Main(String agentJar, String trackerJar, String atomicClasses) {
        pullRequest = new Engine("pull request", atomicClasses);
        dividingOnce = new Engine("dividing once", atomicClasses, "-DdividesOnce=true");
        agent = new Engine("agent", "", "-javaagent:" + agentJar);
        tracker = new Engine("UsageTracker", trackerJar);
    }

    /**
     * The arguments are the agent's jar, the tracker's jar, the directory with the atomic {@code MemoryUsage}, and the
     * output file.
     */
    public static void main(String[] args) throws Exception {
        Main main = new Main(args[0], args[1], args[2]);
        main.addCounters();
        main.addBrokers();
        List<Row> selected = main.select(System.getProperty("rows", ""));
        System.out.println("Java " + Runtime.version());
        List<String> results = new ArrayList<>();
        for (Row row : selected) {
            results.addAll(row.run());
        }
        Path file = Path.of(args[3]);
        Files.createDirectories(file.toAbsolutePath().getParent());
        Files.writeString(file, "{\"rows\": [\n" + String.join(",\n", results) + "\n]}\n");
    }

    /** Returns the rows whose names contain a match of {@code regex}, or exits if there are none. */
    private List<Row> select(String regex) {
        Pattern wanted = Pattern.compile(regex);
        List<Row> selected = rows.stream().filter(row -> wanted.matcher(row.name).find()).collect(Collectors.toList());
        if (selected.isEmpty()) {
            String names = rows.stream().map(row -> row.name).collect(Collectors.joining(", "));
            System.err.println("ROWS is \"" + regex + "\", which matches none of the rows: " + names);
            System.exit(2);
        }
        return selected;
    }

    private void addCounters() {
        String release = System.getProperty("release", "");
        Engine[] released = release.isEmpty() ? new Engine[0] : new Engine[] {new Engine("release", "", "-javaagent:" + release)};
        for (int threads : threadCounts(1, 2, 8)) {
            add("jmh_half", "half", threads, Unit.MILLIONS).with(CounterBench.class, pullRequest, dividingOnce, unchanged, agent)
                    .with(TrackerBench.class, tracker).with(CounterBench.class, released);
        }
        for (String usage : List.of("limit", "waited", "listener")) {
            for (int threads : threadCounts(1)) {
                add("jmh_" + usage, usage, threads, Unit.MILLIONS).with(CounterBench.class, pullRequest, agent)
                        .with(CounterBench.class, released);
            }
        }
    }

    private void addBrokers() {
        for (int producers : threadCounts(1, 8, 22)) {
            add("broker_topic", "topic", producers, Unit.THOUSANDS).with(BrokerBench.class, unchanged, pullRequest, agent);
        }
        for (int producers : threadCounts(16)) {
            add("broker_limit", "limit", producers, Unit.THOUSANDS).with(BrokerBench.class, unchanged, pullRequest, agent);
        }
        Engine uncached = new Engine("useCache=false", "", "-Duncached=true");
        for (int producers : threadCounts(8)) {
            add("broker_queue", "queue", producers, Unit.THOUSANDS).with(BrokerBench.class, unchanged, pullRequest, agent);
            add("broker_same_engine", "topic", producers, Unit.THOUSANDS).with(BrokerBench.class, unchanged, unchanged);
            add("uncached_queue", "queue", producers, Unit.THOUSANDS).with(BrokerBench.class, unchanged, uncached);
            add("uncached_synced", "synced", producers, Unit.THOUSANDS).with(BrokerBench.class, unchanged, uncached);
        }
    }

    private Row add(String name, String workload, int threads, Unit unit) {
        Row row = new Row(name, workload, threads, unit);
        rows.add(row);
        return row;
    }

    /** Parses a list such as {@code THREADS=1,8,32,64}, and exits if a number is invalid. */
    private static int[] threadCounts(int... ifUnset) {
        String list = System.getenv().getOrDefault("THREADS", "");
        if (list.isEmpty()) {
            return ifUnset;
        }
        String[] items = list.split(",", -1);
        for (String item : items) {
            if (!item.strip().matches("[1-9][0-9]{0,8}")) {
                System.err.println("THREADS has \"" + item + "\"; it must be a list of positive numbers, like 1,8,32,64");
                System.exit(2);
            }
        }
        return Arrays.stream(items).map(String::strip).mapToInt(Integer::parseInt).toArray();
    }
}
