package org.queuecore.activemq;

import static jakarta.jms.Session.AUTO_ACKNOWLEDGE;
import static jakarta.jms.Session.SESSION_TRANSACTED;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.queuecore.activemq.Endpoint.drain;
import static org.queuecore.activemq.Endpoint.fill;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.util.List;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ActiveMQMessageProducer;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.command.XATransactionId;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests edge cases of both paging modes: the ActiveMQ behaviour that they must preserve, and their memory bounds. */
class PagingRulesIT extends PagingFixture {
    static List<Mode> modes() {
        return Mode.select(Mode.CONSUMERS, Mode.CONSUMERS, Mode.TRUE);
    }

    @Test
    void anUrgentMessageOvertakesTheCache() throws Exception {
        broker.start(directory, "prioritizedMessages=true");
        try (Endpoint sender = Endpoint.sender(broker, "WORK", AUTO_ACKNOWLEDGE)) {
            broker.occupy(94);
            sender.producer.setPriority(5);
            sender.sendRange(1, 300);
            sender.producer.setPriority(9);
            sender.sendRange(0, 1);
        }
        drain(broker, "WORK", 300);
    }

    @Test
    void aConsumerThatKeepsUpIsServedFromMemory() throws Exception {
        broker.start(directory);
        broker.occupy(98);
        try (Endpoint receiver = Endpoint.receiver(broker, "WORK", AUTO_ACKNOWLEDGE)) {
            fill(broker, "WORK", 100);
            receiver.expectRange(0, 100);
        }
        assertAtMost(0, "reads");
    }

    @Test
    void aBatchGetsTheFreeMemoryWhateverTheShareIs() throws Exception {
        startWithBacklog(500);
        for (int queue = 0; queue < 30; queue++) {
            fill(broker, "IDLE" + queue, 0);
        }
        broker.occupy(98);
        try (Endpoint receiver = Endpoint.receiver(broker, "WORK", SESSION_TRANSACTED)) {
            for (int first = 0; first < 500; first += 100) {
                receiver.expectRange(first, first + 100);
                receiver.session.commit();
            }
        }
    }

    @Test
    void aPrefetchThatFillsTheLimitStillReadsPages() throws Exception {
        startWithBacklog(2000);
        broker.occupy(94);
        drain(broker, "WORK", 2000);
        assertAtMost(50, "reads");
        assertAtMost(102, "peak");
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aQueueBorrowsUntilOthersDrain(boolean isDispatchInline) throws Exception {
        startWithBacklog(300, "mebibytes=8", "optimizedDispatch=" + isDispatchInline);
        broker.occupy(110);
        try (Endpoint receiver = Endpoint.holder(broker, "WORK")) {
            for (int number = 0; number < 100; number++) {
                receiver.expectRange(number, number + 1).acknowledge();
            }
            receiver.expectRange(100, 101);
            assertAtMost(110, "peak");
            broker.occupy(0);
            receiver.expectRange(101, 300);
        }
    }

    @Test
    void aQueueStaysWithinItsOwnLimit() throws Exception {
        startWithBacklog(300, "memoryLimit=" + (512 << 10));
        broker.occupy(100);
        drain(broker, "WORK", 300);
        assertAtMost(100, "peak");
    }

    @Test
    void aStalledQueueGetsItsShareOnceThatIsFree() throws Exception {
        broker.start(directory, "mebibytes=8", "useCache=false");
        fill(broker, "WORK", 5);
        try (Endpoint sender = Endpoint.sender(broker, "LARGE", AUTO_ACKNOWLEDGE)) {
            sender.send(0, 1 << 20);
        }
        broker.occupy(100);
        int woken = broker.number("QueuesWoken");
        try (Endpoint large = Endpoint.holder(broker, "LARGE")) {
            Message wholeReserve = large.expectRange(0, 1);
            try (Endpoint receiver = Endpoint.holder(broker, "WORK")) {
                assertEquals(0, broker.number("browse", "WORK"));
                wholeReserve.acknowledge();
                receiver.expectRange(0, 5);
            }
        }
        while (broker.number("QueuesWoken") == woken) {
            Thread.sleep(10);
        }
    }

    @Test
    void stuckConsumersLeaveAMessageOfTheReserveToEachQueue() throws Exception {
        broker.start(directory, "mebibytes=8", "useCache=false");
        fill(broker, "WORK", 30);
        for (int queue = 0; queue < 10; queue++) {
            fill(broker, "STUCK." + queue, 20);
        }
        broker.occupy(100);
        try (Endpoint stuck = Endpoint.holder(broker, "STUCK.*")) {
            for (int i = 0; i < 25; i++) {
                assertNotNull(stuck.consumer.receive(60_000));
            }
            drain(broker, "WORK", 30);
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void idleQueuesThatAnOperatorLooksIntoLeavePagesToConsumers(boolean isSearch) throws Exception {
        broker.start(directory, "mebibytes=16", "useCache=false");
        fill(broker, "WORK", 50);
        for (int queue = 0; queue < 8; queue++) {
            fill(broker, "IDLE" + queue, 40);
        }
        broker.occupy(100);
        for (int queue = 0; queue < 8; queue++) {
            if (isSearch) {
                assertEquals(1, broker.number("remove", "IDLE" + queue, "number = 0"));
            } else {
                broker.ask("browse", "IDLE" + queue);
            }
        }
        try (Endpoint receiver = Endpoint.receiver(broker, "WORK", SESSION_TRANSACTED)) {
            for (int first = 0; first < 50; first += 10) {
                receiver.expectRange(first, first + 10);
                receiver.session.commit();
            }
        }
    }

    @Test
    void theLoanOfAConsumerThatHasLeftDoesNotStopExpiry() throws Exception {
        startWithBacklog(17, "mebibytes=8");
        try (Endpoint sender = Endpoint.sender(broker, "WORK", AUTO_ACKNOWLEDGE)) {
            sender.producer.setTimeToLive(ExpiryClock.TIME_TO_LIVE);
            sender.sendRange(17, 50);
        }
        broker.occupy(100);
        try (Endpoint receiver = Endpoint.holder(broker, "WORK")) {
            receiver.expectRange(0, 17);
        }
        broker.occupy(98);
        broker.ask("advanceClock");
        broker.ask("expire", "WORK");
        assertEquals(17, broker.number("size", "WORK"));
    }

    @Test
    @Tag("slow")
    void withoutFlowControlSendsPassAFullBrokerButTransactionsHaveNoLimit() throws Exception {
        broker.start(directory, "mebibytes=4", "producerFlowControl=false");
        broker.occupy(100);
        fill(broker, "WORK", 100);
        drain(broker, "WORK", 100);
        try (Endpoint sender = Endpoint.sender(broker, "WORK", SESSION_TRANSACTED)) {
            sender.sendRange(0, 800);
            sender.awaitBroker();
            assertTrue(broker.number("percent") >= 300);
        }
    }

    @Test
    void aBlockedProducerHasOneCallbackHoweverLongConsumersGoOn() throws Exception {
        startWithBacklog(100);
        broker.occupy(100);
        try (Endpoint sender = Endpoint.sender(broker, "WORK", AUTO_ACKNOWLEDGE)) {
            ((ActiveMQMessageProducer) sender.producer).setSendTimeout(100);
            assertThrows(JMSException.class, () -> sender.sendRange(0, 1));
            drain(broker, "WORK", 100);
            assertAtMost(3, "callbacks");
            broker.occupy(0);
            drain(broker, "WORK", 1);
        }
    }

    @Test
    void aRecoveredXaMessageAmongCachedOnesIsDelivered() throws Exception {
        broker.start(directory);
        XATransactionId id = new XATransactionId();
        id.setGlobalTransactionId(new byte[] {1});
        id.setBranchQualifier(new byte[] {1});
        try (XAConnection connection = new ActiveMQXAConnectionFactory(broker.url()).createXAConnection()) {
            XASession session = connection.createXASession();
            session.getXAResource().start(id, XAResource.TMNOFLAGS);
            session.createProducer(session.createQueue("WORK")).send(session.createMessage());
            session.getXAResource().end(id, XAResource.TMSUCCESS);
            session.getXAResource().prepare(id);
        }
        broker.restart();
        fill(broker, "WORK", 1);
        try (XAConnection connection = new ActiveMQXAConnectionFactory(broker.url()).createXAConnection();
                Endpoint sender = Endpoint.sender(broker, "WORK", SESSION_TRANSACTED)) {
            connection.createXASession().getXAResource().commit(id, false);
            for (int percent : new int[] {0, 98}) {
                broker.occupy(percent);
                sender.sendRange(0, 1);
                sender.session.commit();
            }
        }
        try (Endpoint receiver = Endpoint.holder(broker, "WORK")) {
            for (int i = 0; i < 4; i++) {
                assertNotNull(receiver.consumer.receive(30_000));
            }
        }
    }

    @Test
    @Tag("jdbc")
    @Tag("slow")
    void aDuplicateOfACachedMessageStrandsNoBacklog() throws Exception {
        broker.start(directory, "store=jdbc", "mebibytes=1");
        fill(broker, "SOURCE", 1);
        assertEquals(1, broker.number("copy", "SOURCE", "WORK"));
        try (Endpoint sender = Endpoint.sender(broker, "WORK", AUTO_ACKNOWLEDGE)) {
            sender.sendRange(1, 150);
        }
        assertEquals(1, broker.number("copy", "SOURCE", "WORK"));
        drain(broker, "WORK", 150);
    }

    @Test
    @Tag("jdbc")
    @Tag("slow")
    void jdbcGoesOnAtEachLevel() throws Exception {
        broker.start(directory, "store=jdbc", "mebibytes=4", "useCache=false");
        for (int percent : new int[] {94, 100}) {
            broker.occupy(0);
            fill(broker, "WORK", 50);
            broker.occupy(percent);
            try (Endpoint receiver = Endpoint.receiver(broker, "WORK", AUTO_ACKNOWLEDGE)) {
                receiver.expectRange(0, 1);
                // Paging must leave producers as much free memory as stock ActiveMQ does.
                assertAtMost(percent, "percent");
                receiver.expectRange(1, 50);
            }
        }
    }
}
