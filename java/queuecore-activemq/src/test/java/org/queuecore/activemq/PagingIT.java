package org.queuecore.activemq;

import static jakarta.jms.Session.AUTO_ACKNOWLEDGE;
import static jakarta.jms.Session.SESSION_TRANSACTED;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.queuecore.activemq.Endpoint.drain;
import static org.queuecore.activemq.Endpoint.fill;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.activemq.ActiveMQMessageProducer;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;

/**
 * Reproduces each stall described in the agent's README. A stall must disappear in the paging modes that fix it, and
 * still occur in the other modes. {@code -Dfigures=true} prints the measured counts.
 */
class PagingIT extends PagingFixture {
    private static final int STALL_MILLIS = 500;

    private String testName;

    /** Only the slow suite runs the modes in which stalls occur. The quick suite just checks the fixes. */
    static List<Mode> modes() {
        return Mode.select(Mode.TRUE, Mode.values());
    }

    @BeforeEach
    void rememberName(TestInfo test) {
        testName = test.getDisplayName();
    }

    /**
     * Returns whether the mode under test includes the fixes of mode {@code fixedBy}. Each {@link Mode} includes
     * the fixes of the modes declared before it.
     */
    private boolean has(Mode fixedBy) {
        return mode.compareTo(fixedBy) >= 0;
    }

    private void assertFigure(String figure, int leastWithout, Mode fixedBy, int mostWith) throws IOException {
        int value = broker.number(figure);
        String text = testName + ", paging=" + mode + ": " + figure + " " + value;
        if (Boolean.getBoolean("figures")) {
            System.out.println(text);
        }
        assertTrue(has(fixedBy) ? value <= mostWith : value >= leastWithout, text);
    }

    /** Starts a broker with the given number of messages per destination, all in the store and none in memory. */
    private void startWithBacklogs(Map<String, Integer> backlogs) throws Exception {
        broker.start(directory, "mebibytes=512");
        for (Map.Entry<String, Integer> backlog : backlogs.entrySet()) {
            drain(broker, backlog.getKey(), 0); // For a topic, this creates the durable subscription.
            try (Endpoint sender = Endpoint.sender(broker, backlog.getKey(), SESSION_TRANSACTED)) {
                sender.sendRange(0, backlog.getValue());
                sender.session.commit();
            }
        }
        broker.start(directory);
    }

    /**
     * Fills a queue without blocking the producer. With non-transacted sends, a race with the store decides whether
     * caching stops just below the memory limit, or reaches the limit and blocks the producer. The 100 messages around
     * that point are therefore sent in one transaction each.
     */
    private static void fillUpToTheLimit(String name, int count, int firstNearLimit) throws JMSException {
        try (Endpoint plain = Endpoint.sender(broker, name, AUTO_ACKNOWLEDGE);
                Endpoint transacted = Endpoint.sender(broker, name, SESSION_TRANSACTED)) {
            plain.sendRange(0, firstNearLimit);
            for (int number = firstNearLimit; number < firstNearLimit + 100; number++) {
                transacted.sendRange(number, number + 1);
                transacted.session.commit();
            }
            plain.sendRange(firstNearLimit + 100, count);
        }
    }

    private void fillIdleQueues() throws Exception {
        fill(broker, "IDLE1", 5000);
        fillUpToTheLimit("IDLE2", 2500, 1750);
        fillUpToTheLimit("IDLE3", 100, 0);
        fillUpToTheLimit("WORK", 2000, 0);
        // The queue whose expiry task runs first takes the last free memory, so run WORK's task last.
        broker.ask("expire", "IDLE.*");
        broker.ask("expire", "WORK");
        broker.ask("reads");
    }

    @Test
    void idleQueues() throws Exception {
        broker.start(directory);
        fillIdleQueues();
        assertFigure("percent", 100, Mode.TRUE, 98);
        if (has(Mode.TRUE)) {
            fill(broker, "EMPTY", 1);
            drain(broker, "WORK", 2000);
            assertFigure("reads", 0, Mode.TRUE, 50);
            assertTrue(broker.number("CachesStopped") > 0);
            return;
        }
        try (Endpoint sender = Endpoint.sender(broker, "EMPTY", AUTO_ACKNOWLEDGE)) {
            ((ActiveMQMessageProducer) sender.producer).setSendTimeout(STALL_MILLIS);
            assertThrows(JMSException.class, () -> sender.sendRange(0, 1));
        }
        if (has(Mode.CONSUMERS)) {
            drain(broker, "WORK", 2000);
            assertFigure("reads", 0, Mode.CONSUMERS, 50);
            assertEquals(0, broker.number("CachesStopped"));
            return;
        }
        try (Endpoint receiver = Endpoint.receiver(broker, "WORK", AUTO_ACKNOWLEDGE)) {
            assertNull(receiver.consumer.receive(STALL_MILLIS));
        }
        // Per-queue memory limits prevent the stall without paging.
        broker.start(directory.resolve("limited"), "memoryLimit=" + (10 << 20));
        fillIdleQueues();
        fill(broker, "EMPTY", 1);
        drain(broker, "WORK", 2000);
    }

    @Test
    @Tag("slow")
    void expiryAfterARestart() throws Exception {
        startWithBacklogs(IntStream.range(0, 20).boxed().collect(Collectors.toMap(queue -> "IDLE" + queue, queue -> 500)));
        broker.ask("expire", ".*");
        broker.ask("expire", ".*");
        assertFigure("percent", 100, Mode.TRUE, 98);
        assertTrue(broker.number("ExpiryScansLimited") > 0 == has(Mode.TRUE));
    }

    @Test
    @Tag("slow")
    void aBacklogBesideIdleCaches() throws Exception {
        startWithBacklogs(Map.of("WORK", 5000));
        fill(broker, "IDLE1", 4000);
        fill(broker, "IDLE2", 1600);
        assertFigure("percent", 94, Mode.TRUE, 94);
        drain(broker, "WORK", 5000);
        assertFigure("reads", 5000, Mode.CONSUMERS, 100);
    }

    @Test
    @Tag("slow")
    void unacknowledgedMessagesFillTheLimit() throws Exception {
        // SLOW2 has 2949 messages so that, with all of SLOW1 unacknowledged, loading SLOW2's last message takes the
        // broker's memory usage to 100 %.
        startWithBacklogs(Map.of("WORK", 5000, "SLOW1", 3000, "SLOW2", 2949, "BATCH", 1000));
        try (Endpoint first = Endpoint.holder(broker, "SLOW1");
                Endpoint second = Endpoint.holder(broker, "SLOW2")) {
            Message inFlight = first.expectRange(0, 3000);
            second.expectRange(0, 2949);
            assertTrue(broker.number("percent") >= 100);
            if (has(Mode.CONSUMERS)) {
                drain(broker, "WORK", 5000);
            }
            assertFigure("peak", 100, Mode.CONSUMERS, 102);
            // The BATCH consumer waits for 1000 messages without acknowledging any, which is more than its queue can
            // borrow. Only SLOW1 then releases memory, and stock ActiveMQ does not wake one queue when another releases
            // memory.
            try (Endpoint batch = Endpoint.holder(broker, "BATCH")) {
                int received = 0;
                while (batch.consumer.receive(STALL_MILLIS) != null) {
                    received++;
                }
                assertTrue(has(Mode.CONSUMERS) ? received < 1000 : received == 0, received + " messages");
                inFlight.acknowledge();
                if (!has(Mode.CONSUMERS)) {
                    assertNull(batch.consumer.receive(STALL_MILLIS));
                    broker.ask("expire", ".*");
                }
                batch.expectRange(received, 1000);
            }
        }
        assertTrue(broker.number("ReadsHelped") > 0 == has(Mode.CONSUMERS));
    }

    @Test
    void aDurableSubscriberBesideAnIdleQueue() throws Exception {
        startWithBacklogs(Map.of("topic://NEWS", 5000));
        fill(broker, "IDLE", 4158);
        assertFigure("percent", 69, Mode.TRUE, 69);
        drain(broker, "topic://NEWS", 5000);
        assertFigure("reads", 800, Mode.TRUE, 200);
    }
}
