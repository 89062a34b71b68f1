package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.DeliveryMode;
import java.lang.management.ManagementFactory;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import javax.management.ObjectName;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.Destination;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.broker.region.policy.VMPendingQueueMessageStoragePolicy;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.usage.MemoryUsage;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.queuecore.UsageTracker;

/** Brokers in this virtual machine, which has the agent on its command line. */
@Timeout(300)
class EmbeddedBrokerIT {
    private static final int QUEUE_LIMIT = 1 << 20;
    private static final int BROKER_LIMIT = 4 << 20;
    /** More than a queue may hold. */
    private static final int MESSAGES = 60;
    private static final String URL = "vm://test?create=false";

    @TempDir
    private Path directory;
    private BrokerService broker;

    @BeforeEach
    void start() throws Exception {
        broker = new BrokerService();
        broker.setBrokerName("test");
        broker.setDataDirectoryFile(directory.toFile());
        broker.getManagementContext().setCreateConnector(false);
        broker.getSystemUsage().getMemoryUsage().setLimit(BROKER_LIMIT);
        PolicyEntry policy = new PolicyEntry();
        policy.setMemoryLimit(QUEUE_LIMIT);
        policy.setPendingQueuePolicy(new VMPendingQueueMessageStoragePolicy()); // Keeps all messages in memory.
        PolicyMap policies = new PolicyMap();
        policies.setDefaultEntry(policy);
        broker.setDestinationPolicy(policies);
        broker.start();
        broker.waitUntilStarted();
    }

    @AfterEach
    void stop() throws Exception {
        broker.stop();
        broker.waitUntilStopped();
    }

    private Destination queue(String name) throws Exception {
        return broker.getDestination(new ActiveMQQueue(name));
    }

    private MemoryUsage brokerUsage() {
        return broker.getSystemUsage().getMemoryUsage();
    }

    private static void await(Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            Thread.sleep(5);
        }
    }

    /** Starts producers, and waits until the broker blocks them. */
    private List<CompletableFuture<Void>> blockProducers(int count) throws Exception {
        List<CompletableFuture<Void>> producers = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            int mode = i % 2 == 0 ? DeliveryMode.PERSISTENT : DeliveryMode.NON_PERSISTENT;
            producers.add(Client.sendInBackground(URL, "ORDERS", mode, MESSAGES));
        }
        // Some may have been blocked twice.
        await(() -> queue("ORDERS").getDestinationStatistics().getBlockedSends().getCount() >= count);
        return producers;
    }

    @Test
    void producersAreBlockedAtTheLimitAndGoOn() throws Exception {
        ObjectName name = new ObjectName("org.queuecore:type=UsageTracker");
        assertEquals(true, ManagementFactory.getPlatformMBeanServer().getAttribute(name, "Active"));

        List<CompletableFuture<Void>> producers = blockProducers(4);
        MemoryUsage usage = queue("ORDERS").getMemoryUsage();
        // A send that is still in progress can take the usage below the limit again for a moment.
        await(() -> usage.getUsage() >= QUEUE_LIMIT && usage.isFull());
        long bytes = usage.getUsage();
        assertTrue(bytes < QUEUE_LIMIT + 4 * 1.1 * Client.MESSAGE_BYTES, bytes + " bytes");
        assertFalse(brokerUsage().isFull());
        // A message that is on its way may be counted for a moment.
        await(() -> usage.getUsage() * 100 / BROKER_LIMIT == broker.getAdminView().getMemoryPercentUsage());

        try (Client client = new Client(URL)) {
            client.receive("ORDERS", 4 * MESSAGES);
        }
        for (CompletableFuture<Void> producer : producers) {
            producer.get();
        }
        await(() -> usage.getUsage() == 0 && brokerUsage().getUsage() == 0);
        assertEquals(0, usage.getPercentUsage());
    }

    @Test
    void aHigherLimitLetsProducersGoOn() throws Exception {
        List<CompletableFuture<Void>> producers = blockProducers(2);
        queue("ORDERS").getMemoryUsage().setLimit(3 * QUEUE_LIMIT);
        for (CompletableFuture<Void> producer : producers) {
            producer.get();
        }
        broker.getAdminView().setMemoryLimit(QUEUE_LIMIT);
        assertTrue(queue("ORDERS").getMemoryUsage().isFull(), "its parent is full");
        assertEquals(brokerUsage().getUsage() * 100 / QUEUE_LIMIT, brokerUsage().getPercentUsage());
    }

    @Test
    void aBrokerStopsWhileAProducerIsBlockedAndLosesNothing() throws Exception {
        List<CompletableFuture<Void>> producers = blockProducers(1);
        stop();
        for (CompletableFuture<Void> producer : producers) {
            assertThrows(ExecutionException.class, producer::get);
        }
        start();
        long stored = queue("ORDERS").getDestinationStatistics().getMessages().getCount();
        assertTrue(stored > 0);
        try (Client client = new Client(URL)) {
            client.receive("ORDERS", (int) stored);
        }
        await(() -> brokerUsage().getUsage() == 0);
    }

    @Test
    void deletedQueuesFreeTheirNativeMemory() throws Exception {
        long before = UsageTracker.count();
        MemoryUsage last = null;
        for (int i = 0; i < 100; i++) {
            ActiveMQQueue name = new ActiveMQQueue("Q" + i);
            last = broker.getRegionBroker().addDestination(broker.getAdminConnectionContext(), name, false).getMemoryUsage();
            broker.removeDestination(name);
        }
        // Messages may still refer to it.
        last.increaseUsage(1000);
        assertEquals(1000, brokerUsage().getUsage());
        last.decreaseUsage(1000);
        await(() -> {
            System.gc();
            return UsageTracker.count() < before + 10;
        });
        assertEquals(0, last.getUsage());
    }
}
