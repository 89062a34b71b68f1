package org.queuecore.activemq;

import static jakarta.jms.Session.SESSION_TRANSACTED;
import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.JMSException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/** One run of a {@link Scenario}: a new broker, and its clients. */
final class Trial implements AutoCloseable {
    private static final int MEBIBYTES = 8;
    /** One percent of the broker's limit, in bytes. */
    static final int PERCENT = (MEBIBYTES << 20) / 100;

    final BrokerProcess broker;
    /**
     * The percentage of the broker's memory limit, rounded down, that queues without consumers hold after
     * {@link #fillIdleQueues}.
     */
    final int fill;
    private final int fillPerMille;
    private final boolean usesCache;
    private final int goal;
    private final Path directory;
    private final List<Endpoint> clients = new ArrayList<>();

    /**
     * Starts a broker, which has ample memory until {@link #fillIdleQueues} lowers its limit. {@code goal} is the score
     * that the test requires.
     */
    Trial(BrokerProcess broker, boolean usesCache, Path parent, double fill, int goal) throws IOException {
        this.broker = broker;
        this.usesCache = usesCache;
        this.fill = (int) fill;
        fillPerMille = (int) Math.round(fill * 10);
        this.goal = goal;
        directory = Files.createTempDirectory(parent, "broker");
        broker.start(directory, "useCache=" + usesCache);
    }

    /**
     * Returns the receive timeout. While {@code score} is below the required score, the timeout is long, so that a busy
     * machine cannot fail the test.
     */
    int timeoutMillis(int score) {
        return score < goal ? 60_000 : 1000;
    }

    /**
     * Restarts the broker, so that earlier messages are in the store only. Then fills two queues without consumers
     * until they hold {@link #fill} percent of the memory limit.
     */
    void fillIdleQueues() throws Exception {
        closeClients();
        broker.start(directory, "useCache=" + usesCache, "mebibytes=" + MEBIBYTES);
        List<Endpoint> senders = List.of(sender("IDLE0", SESSION_TRANSACTED), sender("IDLE1", SESSION_TRANSACTED));
        for (int i = 0, missing = fillPerMille; missing > 0 && i < 100; i++, missing = fillPerMille - broker.number("perMille")) {
            senders.get(i % 2).send(i, missing > 50 ? 4 * PERCENT : PERCENT / 4);
            senders.get(i % 2).session.commit();
            broker.ask("browse", "IDLE" + i % 2); // Browsing loads the message even if the cache is disabled.
        }
        assertEquals(fill, broker.number("percent"), "the fill");
    }

    /**
     * Sends up to {@code count} messages, and returns how many were sent before memory was full. Each message has its
     * own transaction, so that the usage is exact after every send.
     */
    int send(String name, int count, int bytes, long timeToLive) throws Exception {
        try (Endpoint sender = Endpoint.sender(broker, name, SESSION_TRANSACTED)) {
            sender.producer.setTimeToLive(timeToLive);
            int sent = 0;
            while (sent < count && !isFull()) {
                sender.send(sent++, bytes);
                sender.session.commit();
            }
            return sent;
        }
    }

    /**
     * Receives up to {@code count} messages in transactions of {@code batch}. Returns how many arrived before a
     * timeout.
     */
    int receiveInBatches(String name, int count, int batch) throws JMSException {
        Endpoint receiver = receiver(name, SESSION_TRANSACTED);
        int received = 0;
        while (received < count && receiver.consumer.receive(timeoutMillis(received)) != null) {
            if (++received % batch == 0) {
                receiver.session.commit();
            }
        }
        return received;
    }

    /** Returns whether the broker's memory is full, in which case a send would block. */
    boolean isFull() throws IOException {
        return broker.number("percent") >= 100;
    }

    Endpoint sender(String name, int mode) throws JMSException {
        return closeLater(Endpoint.sender(broker, name, mode));
    }

    Endpoint receiver(String name, int mode) throws JMSException {
        return closeLater(Endpoint.receiver(broker, name, mode));
    }

    private Endpoint closeLater(Endpoint client) {
        clients.add(client);
        return client;
    }

    void closeClients() throws JMSException {
        while (!clients.isEmpty()) {
            clients.remove(0).close();
        }
    }

    @Override
    public void close() throws IOException, JMSException {
        // Release memory first, because a producer that is blocked by flow control cannot close.
        broker.occupy(-200);
        closeClients();
        broker.stop();
    }
}
