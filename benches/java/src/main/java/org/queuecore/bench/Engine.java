package org.queuecore.bench;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One way to count memory: the options of a virtual machine. Each round has a virtual machine of its own. */
final class Engine {
    private static final Pattern RESULT = Pattern.compile("^result (.*)$", Pattern.MULTILINE);

    final String name;
    private final List<String> options;

    /** The classes, if any, come before the benchmark's own class path. */
    Engine(String name, String classes, String... options) {
        this.name = name;
        this.options = new ArrayList<>(List.of(options));
        this.options.addAll(List.of("-cp", (classes.isEmpty() ? "" : classes + ":") + System.getProperty("java.class.path")));
    }

    /** Starts a broker that can be measured many times. */
    RunningBroker startBroker(String workload, int threads) throws IOException {
        return new RunningBroker(command(BrokerBench.class, workload, threads));
    }

    /** Returns the number that the benchmark has printed. */
    double run(Class<?> bench, String workload, int threads) throws IOException, InterruptedException {
        List<String> command = command(bench, workload, threads);
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        Matcher result = RESULT.matcher(output);
        if (process.waitFor() != 0 || !result.find()) {
            throw new IOException(String.join(" ", command) + " has failed: " + output);
        }
        return Double.parseDouble(result.group(1));
    }

    private List<String> command(Class<?> bench, String workload, int threads) {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        List<String> command = new ArrayList<>(List.of(java, "-Xmx2g"));
        if (bench == BrokerBench.class) {
            // Threads wait for the compiler. Otherwise it competes with all of them, and the warm-up takes longer.
            command.add("-Xbatch");
        }
        command.addAll(options);
        command.addAll(List.of(bench.getName(), workload, Integer.toString(threads)));
        return command;
    }
}
