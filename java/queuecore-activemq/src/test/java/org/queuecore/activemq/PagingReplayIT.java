package org.queuecore.activemq;

import static jakarta.jms.Session.AUTO_ACKNOWLEDGE;
import static jakarta.jms.Session.SESSION_TRANSACTED;
import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import java.util.List;
import java.util.concurrent.FutureTask;
import org.apache.activemq.command.ActiveMQBytesMessage;
import org.junit.jupiter.api.Test;

/**
 * Tests reads that return previously cached messages. Such reads occur when a transaction overtakes the asynchronous
 * writes of cached messages, and then causes the cache to be disabled.
 */
class PagingReplayIT extends PagingFixture {
    /** Enough producers to overflow ActiveMQ's duplicate audit, which remembers only 64. */
    private static final int MANY = 80;

    private int sent;

    static List<Mode> modes() {
        return Mode.select(Mode.TRUE, Mode.CONSUMERS, Mode.TRUE);
    }

    @Test
    void manyProducersSendAfterTheCacheHasStopped() throws Exception {
        expectEachMessageOnce(5, MANY, false);
    }

    @Test
    void manyProducersHaveFilledTheCache() throws Exception {
        expectEachMessageOnce(MANY, 5, false);
    }

    @Test
    void theTransactionHasAForwardedMessage() throws Exception {
        expectEachMessageOnce(MANY, 5, true);
    }

    private void expectEachMessageOnce(int producersBefore, int producersAfter, boolean isForwarded) throws Exception {
        broker.start(directory);
        try (Endpoint plain = Endpoint.sender(broker, "WORK", AUTO_ACKNOWLEDGE);
                Endpoint transacted = Endpoint.sender(broker, "WORK", SESSION_TRANSACTED)) {
            plain.connection.setUseAsyncSend(true);
            broker.ask("holdWrites");
            sendFromNewProducers(plain, producersBefore);
            ActiveMQBytesMessage message = Endpoint.message(sent++, 10);
            message.setRecievedByDFBridge(isForwarded);
            transacted.producer.send(message);
            transacted.awaitBroker();
            broker.occupy(mode == Mode.TRUE ? 98 : 100);
            commitBeforeHeldWrites(transacted);
            broker.occupy(98);
            sendFromNewProducers(plain, producersAfter);
        }
        try (Endpoint receiver = Endpoint.receiver(broker, "WORK", SESSION_TRANSACTED)) {
            receiver.expectRange(0, sent);
            assertEquals(sent, broker.number("size", "WORK"), "none is deleted as a duplicate");
            receiver.session.commit();
        }
        assertEquals(0, broker.number("size", "WORK"));
        assertEquals(0, broker.number("size", "ActiveMQ.DLQ"));
    }

    private void sendFromNewProducers(Endpoint sender, int producers) throws JMSException {
        for (int i = 0; i < producers; i++) {
            try (MessageProducer producer = sender.session.createProducer(sender.producer.getDestination())) {
                producer.send(Endpoint.message(sent++, 10));
            }
        }
        sender.awaitBroker();
    }

    /**
     * Makes a transaction overtake the blocked asynchronous writes. The commit runs on another thread, because it waits
     * for those writes after storing its own message.
     */
    private static void commitBeforeHeldWrites(Endpoint transacted) throws Exception {
        FutureTask<Void> commit = new FutureTask<>(() -> {
            transacted.session.commit();
            return null;
        });
        new Thread(commit).start();
        while (broker.number("size", "WORK") == 0) {
            Thread.sleep(10);
        }
        broker.ask("releaseWrites");
        commit.get();
    }
}
