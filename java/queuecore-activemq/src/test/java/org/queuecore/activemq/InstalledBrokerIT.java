package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.DeliveryMode;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.io.CleanupMode;
import org.junit.jupiter.api.io.TempDir;
import org.queuecore.NativeLibrary;

/** ActiveMQ as its users run it: an unpacked archive of 5.18, its own scripts, and the commands in the agent's README. */
@Timeout(300)
@Tag("slow")
class InstalledBrokerIT {
    /** Maven Central has no archive of 6.x. These are the differences that concern the commands. */
    private static final String AS_VERSION_6 = "mv bin/env bin/setenv; sed -i s,bin/env,bin/setenv, bin/activemq;"
            + "for n in $(seq 20 33); do echo wrapper.java.additional.$n=-Dunused; done >>bin/linux-x86-64/wrapper.conf";

    @TempDir(cleanup = CleanupMode.ON_SUCCESS)
    private Path home;
    private Path log;
    private Process broker;
    private String url;

    @BeforeEach
    void unpack() throws Exception {
        log = home.resolve("data/activemq.log");
        shell("cp -r '" + System.getProperty("activemq.home") + "'/* '" + System.getProperty("agent") + "' .");
        // JMX would listen on all interfaces.
        shell("sed -i s/-Dcom.sun.management.jmxremote/-Dunused/ bin/env bin/linux-x86-64/wrapper.conf");
        Files.copy(Path.of(getClass().getResource("/activemq.xml").toURI()), home.resolve("conf/activemq.xml"),
                StandardCopyOption.REPLACE_EXISTING);
    }

    private void shell(String commands) throws Exception {
        assertEquals(0, new ProcessBuilder("sh", "-ec", commands).directory(home.toFile()).start().waitFor(), commands);
    }

    private void runBlockOfPage(int index) throws Exception {
        String page = Files.readString(Path.of(System.getProperty("readme")));
        shell(page.split("```sh\n")[index + 1].split("```")[0]);
    }

    private void start(String script) throws Exception {
        Files.deleteIfExists(log);
        ProcessBuilder builder = new ProcessBuilder(script, "console")
                .directory(home.toFile())
                .redirectErrorStream(true)
                .redirectOutput(home.resolve("console.log").toFile());
        builder.environment().put("ACTIVEMQ_OPTS_MEMORY", "-Xmx1G -XX:TieredStopAtLevel=1");
        broker = builder.start();
        url = "tcp://127.0.0.1:" + awaitLog("Listening for connections at: tcp://\\S+:(\\d+)").group(1);
        String text = Files.readString(log);
        assertTrue(Pattern.compile("INFO .* queuecore " + NativeLibrary.version() + " counts the memory .* Paging is active in mode consumers")
                .matcher(text).find(), text);
    }

    @AfterEach
    void stop() throws Exception {
        broker.descendants().forEach(ProcessHandle::destroy); // The script has started Java.
        broker.waitFor();
    }

    private Matcher awaitLog(String line) throws Exception {
        while (true) {
            Matcher matcher = Pattern.compile(line).matcher(Files.exists(log) ? Files.readString(log) : "");
            if (matcher.find()) {
                return matcher;
            }
            assertTrue(broker.isAlive(), () -> "the broker has ended: see " + home + "/console.log");
            Thread.sleep(20);
        }
    }

    @Test
    void version6ReadsAnotherFile() throws Exception {
        shell(AS_VERSION_6);
        runBlockOfPage(0);
        start("bin/activemq");
    }

    @Test
    @EnabledOnOs(architectures = "amd64")
    void theServiceWrapperHasAGapInItsNumbers() throws Exception {
        shell(AS_VERSION_6);
        runBlockOfPage(1);
        start("bin/linux-x86-64/activemq");
    }

    @Test
    void flowControlAndARestart() throws Exception {
        runBlockOfPage(0);
        start("bin/activemq");
        CompletableFuture<Void> producer = Client.sendInBackground(url, "ORDERS", DeliveryMode.PERSISTENT, 100);
        awaitLog("Usage Manager Memory Limit .* reached on queue://ORDERS");
        try (Client client = new Client(url)) {
            client.receive("ORDERS", 90);
            producer.get();
        }
        stop();
        start("bin/activemq");
        try (Client client = new Client(url)) {
            client.receive("ORDERS", 10);
        }
    }
}
