package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.InputStream;
import java.io.OutputStream;
import java.lang.instrument.Instrumentation;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.jar.Attributes;
import java.util.jar.JarOutputStream;
import java.util.jar.Manifest;
import org.apache.activemq.broker.BrokerService;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.queuecore.NativeLibrary;

/** A broker starts whatever is wrong with the agent, and its log says why. Each one has a virtual machine of its own. */
@Timeout(300)
class StartIT {
    private static final String AGENT = "-javaagent:" + System.getProperty("agent");
    private static final String ACTIVE = "INFO org.queuecore - queuecore " + NativeLibrary.version() + " counts the memory of this broker";
    private static final String NOT_ACTIVE = "WARN org.queuecore - queuecore is not active";

    @TempDir
    private Path directory;

    /** A program with a broker. */
    public static final class Program {
        public static void main(String[] args) throws Exception {
            BrokerService broker = new BrokerService();
            broker.setPersistent(false);
            broker.setUseJmx(false);
            broker.start();
            broker.getSystemUsage().getMemoryUsage().increaseUsage(1);
            broker.stop();
        }
    }

    /** Another agent, which uses the broker's classes. */
    public static final class OtherAgent {
        public static void premain(String arguments, Instrumentation instrumentation) throws Exception {
            Class.forName(arguments);
        }
    }

    private String start(String... options) throws Exception {
        List<String> command = new ArrayList<>(List.of(System.getProperty("java.home") + "/bin/java", "-XX:TieredStopAtLevel=1"));
        command.addAll(List.of(options));
        command.addAll(List.of("-cp", directory + ":" + System.getProperty("java.class.path"), Program.class.getName()));
        Process process = new ProcessBuilder(command).directory(directory.toFile()).redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        assertEquals(0, process.waitFor(), output);
        return output;
    }

    private static void assertContains(String part, String output) {
        assertTrue(output.contains(part), output);
    }

    @Test
    void theOptionMayBeThereTwice() throws Exception {
        assertContains(ACTIVE, start(AGENT, AGENT));
    }

    @Test
    void itCanBeTurnedOff() throws Exception {
        String output = start(AGENT, "-Dqueuecore.enabled=false");
        assertContains(NOT_ACTIVE, output);
        assertContains("-Dqueuecore.enabled=false", output);
    }

    @Test
    void switchesTakeTheUsualWords() throws Exception {
        String output = start(AGENT, "-Dqueuecore.enabled=1", "-Dqueuecore.paging=On");
        assertContains(ACTIVE, output);
        assertContains("Paging is active in mode true", output);
        assertContains("queuecore paging has helped: 0 reads", output);
        output = start(AGENT, "-Dqueuecore.enabled", "-Dqueuecore.paging=ture");
        assertContains("WARN org.queuecore", output);
        assertContains("Paging is not active: -Dqueuecore.paging=ture is neither true nor false", output);
    }

    @Test
    void theLogNamesTheMode() throws Exception {
        assertContains("Paging is active in mode consumers", start(AGENT, "-Dqueuecore.paging=Consumers"));
    }

    @Test
    void theDirectoryForTemporaryFilesIsRelative() throws Exception {
        String output = start(AGENT, "-Djava.io.tmpdir=new/tmp");
        assertContains(ACTIVE, output);
        assertContains("Paging is off", output);
    }

    /** Puts a version of a class on the class path that has the same members, but compares with another percentage. */
    private void changePercentage(String name, int percent) throws Exception {
        String file = "org/apache/activemq/" + name + ".class";
        try (InputStream original = ClassLoader.getSystemResourceAsStream(file)) {
            String pushByte = "\u0010";
            String code = new String(original.readAllBytes(), StandardCharsets.ISO_8859_1);
            int at = code.lastIndexOf(pushByte + (char) percent) + 1;
            byte[] changed = code.getBytes(StandardCharsets.ISO_8859_1);
            changed[at]--;
            Files.createDirectories(directory.resolve(file).getParent());
            Files.write(directory.resolve(file), changed);
        }
    }

    @Test
    void unknownClassesStayAsTheyAre() throws Exception {
        changePercentage("broker/region/cursors/AbstractStoreCursor", 90);
        String output = start(AGENT, "-Dqueuecore.paging=true");
        assertContains("Paging is not active", output);
        assertContains("does not know this version of ActiveMQ's AbstractStoreCursor", output);
        changePercentage("usage/Usage", 100);
        output = start(AGENT);
        assertContains(NOT_ACTIVE, output);
        assertContains("does not know this version of ActiveMQ's Usage", output);
    }

    @Test
    void theNativeLibraryIsMissing() throws Exception {
        String output = start(AGENT, "-Dqueuecore.library=/missing.so");
        assertContains(NOT_ACTIVE, output);
        assertContains("/missing.so", output);
    }

    @Test
    void thePlatformIsNotSupported() throws Exception {
        String output = start(AGENT, "-Dos.arch=riscv64", "-Dqueuecore.paging=consumers");
        assertContains(NOT_ACTIVE, output);
        assertContains("riscv64. This jar supports linux-", output);
    }

    @Test
    void anotherAgentHasLoadedTheClasses() throws Exception {
        Path jar = directory.resolve("other.jar");
        Manifest manifest = new Manifest();
        manifest.getMainAttributes().put(Attributes.Name.MANIFEST_VERSION, "1.0");
        manifest.getMainAttributes().putValue("Premain-Class", OtherAgent.class.getName());
        try (OutputStream file = Files.newOutputStream(jar)) {
            new JarOutputStream(file, manifest).close();
        }
        String output = start("-javaagent:" + jar + "=org.apache.activemq.usage.MemoryUsage", AGENT);
        assertContains(NOT_ACTIVE, output);
        assertContains("Put the -javaagent option of queuecore first", output);
        // This one can still be changed.
        assertContains(ACTIVE, start("-javaagent:" + jar + "=" + BrokerService.class.getName(), AGENT));
    }
}
