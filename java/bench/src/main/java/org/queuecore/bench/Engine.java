package org.queuecore.bench;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A memory accounting implementation to benchmark, selected by JVM options. Each round runs in a new JVM. */
final class Engine {
    private static final Pattern RESULT = Pattern.compile("^result (.*)$", Pattern.MULTILINE);

    final String name;
    private final List<String> options;

    /** Creates an engine. Unless {@code classes} is empty, it is prepended to the class path to override ActiveMQ's. */
    Engine(String name, String classes, String... options) {
        this.name = name;
        this.options = new ArrayList<>(List.of(options));
        this.options.addAll(List.of("-cp", (classes.isEmpty() ? "" : classes + ":") + System.getProperty("java.class.path")));
    }

    /** Starts a broker that can be measured many times. */
    RunningBroker startBroker(String workload, int threads) throws IOException {
        return new RunningBroker(command(BrokerBench.class, workload, threads));
    }

    /** Runs a benchmark in a new JVM, and returns the result that it prints. */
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
            // Make threads wait for JIT compilation. A background compiler would compete with all of them for the CPUs,
            // which lengthens the warm-up.
            command.add("-Xbatch");
        }
        command.addAll(options);
        command.addAll(List.of(bench.getName(), workload, Integer.toString(threads)));
        return command;
    }
}
