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
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** ActiveMQ 5.18 as its users run it: an unpacked archive, {@code bin/activemq} and the steps in docs/activemq.md. */
@Timeout(300)
class InstalledBrokerIT {
    private static final Path HOME = Path.of(System.getProperty("activemq.home"));
    private static final Path LOG = HOME.resolve("data/activemq.log");

    private Process broker;
    private String url;

    @BeforeEach
    void install() throws Exception {
        Path agent = Path.of(System.getProperty("agent"));
        Files.copy(agent, HOME.resolve(agent.getFileName()), StandardCopyOption.REPLACE_EXISTING);
        Files.copy(Path.of(getClass().getResource("/activemq.xml").toURI()), HOME.resolve("conf/activemq.xml"),
                StandardCopyOption.REPLACE_EXISTING);
        String page = Files.readString(Path.of(System.getProperty("docs"), "activemq.md"));
        Matcher command = Pattern.compile("```sh\n(.*?)```", Pattern.DOTALL).matcher(page);
        assertTrue(command.find());
        assertEquals(0, new ProcessBuilder("sh", "-c", command.group(1)).directory(HOME.toFile()).start().waitFor());
    }

    private void start() throws Exception {
        Files.deleteIfExists(LOG);
        broker = new ProcessBuilder("bin/activemq", "console")
                .directory(HOME.toFile())
                .redirectErrorStream(true)
                .redirectOutput(HOME.resolve("console.log").toFile())
                .start();
        url = awaitLog("Listening for connections at: (tcp\\S+)").group(1);
        awaitLog("INFO .* queuecore 0.2.1 counts the memory of this broker");
    }

    @AfterEach
    void stop() throws Exception {
        broker.descendants().forEach(ProcessHandle::destroy); // The script has started Java.
        broker.waitFor();
    }

    private Matcher awaitLog(String line) throws Exception {
        while (true) {
            Matcher matcher = Pattern.compile(line).matcher(Files.exists(LOG) ? Files.readString(LOG) : "");
            if (matcher.find()) {
                return matcher;
            }
            assertTrue(broker.isAlive(), () -> "the broker has ended: see " + HOME + "/console.log");
            Thread.sleep(20);
        }
    }

    @Test
    void flowControlAndARestart() throws Exception {
        start();
        CompletableFuture<Void> producer = Client.sendInBackground(url, "ORDERS", DeliveryMode.PERSISTENT, 100);
        awaitLog("Usage Manager Memory Limit .* reached on queue://ORDERS");
        try (Client client = new Client(url)) {
            client.receive("ORDERS", 90);
            producer.get();
        }
        stop();
        start();
        try (Client client = new Client(url)) {
            client.receive("ORDERS", 10);
        }
    }
}
