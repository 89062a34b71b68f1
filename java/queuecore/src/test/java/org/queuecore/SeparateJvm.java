package org.queuecore;

import static java.util.concurrent.TimeUnit.MINUTES;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.net.URISyntaxException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;

/** Runs a test program in a new JVM, for tests that need JVM options or a native library that is not yet loaded. */
final class SeparateJvm {
    /** A generous timeout, whose only purpose is to turn a hang into a test failure. */
    private static final long DEADLINE_MINUTES = 2;

    private SeparateJvm() {
    }

    /** Runs {@code main} in a new JVM without JUnit, and fails the test if the program throws or hangs. */
    static void run(Class<?> main, String... options) throws Exception {
        List<String> command = new ArrayList<>(List.of(Path.of(System.getProperty("java.home"), "bin", "java").toString()));
        command.addAll(List.of(options));
        command.addAll(List.of("-cp", locationOf(UsageTracker.class) + File.pathSeparator + locationOf(main), main.getName()));
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        FutureTask<byte[]> output = new FutureTask<>(process.getInputStream()::readAllBytes);
        new Thread(output).start();
        try {
            assertTrue(process.waitFor(DEADLINE_MINUTES, MINUTES), "the JVM hangs");
            assertEquals(0, process.exitValue(), new String(output.get(DEADLINE_MINUTES, MINUTES), StandardCharsets.UTF_8));
        } finally {
            process.destroyForcibly();
        }
    }

    /** Replaces {@code assertEquals} in programs that run in a separate JVM, without JUnit. */
    static void expect(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", but got " + actual);
        }
    }

    private static Path locationOf(Class<?> type) throws URISyntaxException {
        return Path.of(type.getProtectionDomain().getCodeSource().getLocation().toURI());
    }
}
