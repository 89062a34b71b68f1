package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.Connection;
import jakarta.jms.Session;
import java.lang.management.ManagementFactory;
import java.lang.ref.Reference;
import java.lang.ref.WeakReference;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import javax.management.JMException;
import javax.management.JMX;
import javax.management.ObjectName;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.usage.MemoryUsage;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests the memory and producer wait attributes of the agent's MBean, with brokers embedded in this JVM. */
@Timeout(120)
class BrokerMemoryIT {
    private static final int LIMIT = 1 << 20;

    private final List<BrokerService> brokers = new ArrayList<>();
    private final BrokerMemoryMXBean bean;

    BrokerMemoryIT() throws JMException {
        ObjectName name = new ObjectName("org.queuecore:type=UsageTracker");
        bean = JMX.newMXBeanProxy(ManagementFactory.getPlatformMBeanServer(), name, BrokerMemoryMXBean.class);
    }

    @AfterEach
    void stop() throws Exception {
        for (BrokerService broker : brokers) {
            broker.stop();
        }
    }

    private BrokerService newBroker() {
        BrokerService broker = new BrokerService();
        broker.setBrokerName("memory" + brokers.size());
        broker.setPersistent(false);
        broker.setUseJmx(false);
        broker.setAdvisorySupport(false);
        broker.getSystemUsage().getMemoryUsage().setLimit(LIMIT);
        brokers.add(broker);
        return broker;
    }

    private MemoryUsage startBroker() throws Exception {
        BrokerService broker = newBroker();
        broker.start();
        return broker.getSystemUsage().getMemoryUsage();
    }

    private static void await(BooleanSupplier condition) throws InterruptedException {
        while (!condition.getAsBoolean()) {
            Thread.sleep(5);
        }
    }

    @Test
    void theBytesAreThoseOfAllRunningBrokers() throws Exception {
        startBroker().increaseUsage(100);
        startBroker().increaseUsage(20);
        assertEquals(120, bean.getUsedBytes());
        assertEquals(2 * LIMIT, bean.getLimitBytes());
        brokers.remove(1).stop();
        assertEquals(100, bean.getUsedBytes());
        assertEquals(LIMIT, bean.getLimitBytes());
    }

    @Test
    void memoryThatBrokersShareCountsOnce() throws Exception {
        startBroker().increaseUsage(100);
        BrokerService second = newBroker();
        second.setSystemUsage(brokers.get(0).getSystemUsage());
        second.start();
        assertEquals(100, bean.getUsedBytes());
    }

    @Test
    void aStoppedBrokerLeavesNothingBehind() throws Exception {
        Reference<MemoryUsage> memory = new WeakReference<>(startBroker());
        memory.get().increaseUsage(LIMIT);
        assertTrue(memory.get().notifyCallbackWhenNotFull(() -> { }));
        assertTrue(bean.isProducerWaiting());
        brokers.remove(0).stop();
        assertEquals(0, bean.getUsedBytes());
        assertFalse(bean.isProducerWaiting());
        await(() -> {
            System.gc();
            return memory.get() == null;
        });
    }

    /**
     * An open transaction can keep a deleted queue's memory full. ActiveMQ then moves a blocked producer's callback
     * from the broker's {@code MemoryUsage} to the queue's, and never runs the callback. The wait timer must still stop
     * when the queue's memory is released.
     */
    @Test
    void aWaitAtADeletedQueueEndsWhenItsMemoryHasRoom() throws Exception {
        MemoryUsage brokerMemory = startBroker();
        ActiveMQDestination queue = ActiveMQDestination.createDestination("A", ActiveMQDestination.QUEUE_TYPE);
        MemoryUsage queueMemory = brokers.get(0).getDestination(queue).getMemoryUsage();
        queueMemory.setLimit(LIMIT / 2);
        queueMemory.increaseUsage(LIMIT / 2);
        brokerMemory.increaseUsage(LIMIT / 2);
        assertTrue(queueMemory.notifyCallbackWhenNotFull(() -> { }));
        brokers.get(0).removeDestination(queue);

        ThreadPoolExecutor callbacks = new ThreadPoolExecutor(1, 1, 0, TimeUnit.SECONDS, new LinkedBlockingQueue<>());
        brokerMemory.setExecutor(callbacks);
        try {
            brokerMemory.decreaseUsage(LIMIT / 2);
            callbacks.submit(() -> { }).get();
            assertTrue(bean.isProducerWaiting());
            queueMemory.decreaseUsage(LIMIT / 2);
            assertFalse(bean.isProducerWaiting());
        } finally {
            callbacks.shutdown();
        }
    }

    @Test
    void aBlockedSendStopsCountingAtItsTimeout() throws Exception {
        MemoryUsage memory = startBroker();
        memory.increaseUsage(LIMIT);
        assertFalse(memory.waitForSpace(10));
        assertFalse(bean.isProducerWaiting());
    }

    /**
     * The MBean must report both ways in which a send waits for memory: a synchronous send registers a callback,
     * whereas an asynchronous send blocks its connection's thread.
     */
    @ParameterizedTest
    @CsvSource({"queue://A, false, false", "queue://A, false, true", "queue://A, true, false", "queue://A, true, true",
        "topic://A, false, false", "topic://A, false, true", "topic://A, true, false", "topic://A, true, true"})
    void aProducerShowsWhileItWaits(String name, boolean isAsynchronous, boolean isBrokerFull) throws Exception {
        MemoryUsage brokerMemory = startBroker();
        ActiveMQDestination destination = ActiveMQDestination.createDestination(name, ActiveMQDestination.QUEUE_TYPE);
        MemoryUsage destinationMemory = brokers.get(0).getDestination(destination).getMemoryUsage();
        destinationMemory.setLimit(LIMIT / 2);
        MemoryUsage full = isBrokerFull ? brokerMemory : destinationMemory;
        full.increaseUsage(full.getLimit());
        assertFalse(bean.isProducerWaiting());
        assertEquals(0, bean.getProducerWaitMillis());

        FutureTask<Void> send = new FutureTask<>(() -> {
            String url = "vm://memory0?create=false&jms.useAsyncSend=" + isAsynchronous;
            try (Connection connection = new ActiveMQConnectionFactory(url).createConnection()) {
                Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
                session.createProducer(destination).send(session.createMessage());
            }
            return null;
        });
        new Thread(send).start();
        await(bean::isProducerWaiting);
        await(() -> bean.getProducerWaitMillis() >= 10);

        full.decreaseUsage(full.getLimit());
        send.get();
        await(() -> !bean.isProducerWaiting());
        long total = bean.getProducerWaitMillis();
        assertTrue(total >= 10, total + " ms");
        Thread.sleep(2);
        assertEquals(total, bean.getProducerWaitMillis());
    }
}
