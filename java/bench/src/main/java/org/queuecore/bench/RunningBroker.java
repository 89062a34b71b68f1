package org.queuecore.bench;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.List;

/**
 * A JVM in which {@link BrokerBench} has warmed up. It is idle between measurements, so several can be measured
 * alternately.
 */
final class RunningBroker {
    private final String command;
    private final Process process;
    private final BufferedReader output;

    /** Starts the broker's JVM, and blocks until its warm-up is complete. */
    RunningBroker(List<String> command) throws IOException {
        this.command = String.join(" ", command);
        process = new ProcessBuilder(command).redirectErrorStream(true).start();
        output = new BufferedReader(new InputStreamReader(process.getInputStream(), StandardCharsets.UTF_8));
        awaitLine("warm");
    }

    /** Runs the workload for one window, and returns the throughput that the benchmark prints. */
    double measure() throws IOException {
        process.getOutputStream().write('\n');
        process.getOutputStream().flush();
        double result = Double.parseDouble(awaitLine("result "));
        awaitLine("idle");
        return result;
    }

    /** Stops the broker by closing its standard input, which also happens automatically if this program exits. */
    void stop() throws IOException, InterruptedException {
        process.getOutputStream().close();
        output.lines().forEach(line -> { });
        process.waitFor();
    }

    /** Waits for the broker to print a line that starts with {@code beginning}, and returns the rest of that line. */
    private String awaitLine(String beginning) throws IOException {
        StringBuilder others = new StringBuilder();
        for (String line = output.readLine(); line != null; line = output.readLine()) {
            if (line.startsWith(beginning)) {
                return line.substring(beginning.length());
            }
            others.append(line).append('\n');
        }
        throw new IOException(command + " has failed: " + others);
    }
}
