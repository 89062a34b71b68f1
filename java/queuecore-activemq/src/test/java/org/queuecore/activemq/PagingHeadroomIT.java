package org.queuecore.activemq;

import static jakarta.jms.Session.AUTO_ACKNOWLEDGE;
import static jakarta.jms.Session.SESSION_TRANSACTED;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.queuecore.activemq.Endpoint.drain;
import static org.queuecore.activemq.Endpoint.fill;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests edge cases of the rules that are specific to {@code -Dqueuecore.paging=true}. */
class PagingHeadroomIT extends PagingFixture {
    static List<Mode> modes() {
        return List.of(Mode.TRUE);
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aCacheThatGoesOffAfterPlainAndTransactedSendsLosesNothing(boolean hasAudit) throws Exception {
        broker.start(directory, "enableAudit=" + hasAudit);
        fill(broker, "WORK", 1);
        try (Endpoint sender = Endpoint.sender(broker, "WORK", SESSION_TRANSACTED)) {
            sender.sendRange(1, 300);
            sender.session.commit();
            int stopped = broker.number("CachesStopped");
            broker.occupy(94);
            sender.sendRange(300, 310);
            sender.session.commit();
            assertEquals(stopped + 1, broker.number("CachesStopped"));
        }
        try (Endpoint receiver = Endpoint.holder(broker, "WORK")) {
            receiver.expectRange(0, 310);
        }
        broker.restart();
        assertEquals(310, broker.number("size", "WORK"));
    }

    @ParameterizedTest
    @ValueSource(ints = {75, 98})
    void moreThanAShareOfMessagesExpiresInOneScan(int percent) throws Exception {
        broker.start(directory, "mebibytes=4");
        broker.occupy(percent);
        try (Endpoint sender = Endpoint.sender(broker, "IDLE", AUTO_ACKNOWLEDGE)) {
            sender.producer.setTimeToLive(ExpiryClock.TIME_TO_LIVE);
            sender.sendRange(0, 200);
        }
        while (broker.number("size", "IDLE") < 200) {
            Thread.sleep(10); // Wait until KahaDB's background thread has written all 200 messages.
        }
        broker.ask("advanceClock");
        broker.ask("expire", "IDLE");
        assertEquals(0, broker.number("size", "IDLE"));
    }

    @Test
    void expiryLeavesMemoryWhenMessagesAreLargerThanShares() throws Exception {
        broker.start(directory, "mebibytes=1");
        for (int queue = 0; queue < 100; queue++) {
            fill(broker, "IDLE" + queue, 2);
        }
        broker.ask("expire", ".*");
        assertAtMost(98, "percent");
        try (Endpoint sender = Endpoint.sender(broker, "SHORT_LIVED", AUTO_ACKNOWLEDGE)) {
            sender.producer.setTimeToLive(ExpiryClock.TIME_TO_LIVE);
            sender.sendRange(0, 20);
        }
        broker.ask("advanceClock");
        broker.ask("expire", "SHORT_LIVED");
        assertEquals(0, broker.number("size", "SHORT_LIVED"));
    }

    @Test
    void messagesExpireWhenTheReserveIsSpent() throws Exception {
        broker.start(directory, "mebibytes=8", "useCache=false");
        try (Endpoint large = Endpoint.sender(broker, "LARGE", AUTO_ACKNOWLEDGE);
                Endpoint shortLived = Endpoint.sender(broker, "IDLE", AUTO_ACKNOWLEDGE)) {
            large.send(0, 1 << 20);
            shortLived.producer.setTimeToLive(ExpiryClock.TIME_TO_LIVE);
            shortLived.sendRange(0, 10);
        }
        broker.occupy(100);
        broker.ask("browse", "LARGE");
        assertTrue(broker.number("BorrowedBytes") > 1 << 20);
        broker.occupy(98);
        broker.ask("advanceClock");
        broker.ask("expire", "IDLE");
        assertEquals(0, broker.number("size", "IDLE"));
        broker.ask("delete", "LARGE");
    }

    @Test
    void aWildcardSubscriberDoesNotTakeAShareForEachTopic() throws Exception {
        broker.start(directory, "mebibytes=2");
        drain(broker, "topic://T.>", 0);
        broker.occupy(70);
        for (int topic = 0; topic < 5; topic++) {
            fill(broker, "topic://T." + topic, 20);
        }
        drain(broker, "topic://T.>?consumer.prefetchSize=1", 1);
        assertAtMost(80, "peak");
    }

    @Test
    void aLoanBlocksNoProducerAndEndsWithItsQueue() throws Exception {
        startWithBacklog(50, "mebibytes=8");
        broker.occupy(100);
        broker.ask("browse", "WORK");
        assertTrue(broker.number("BorrowedBytes") > (8 << 20) / 50);
        broker.occupy(99);
        assertAtMost(99, "percent");
        fill(broker, "OTHER", 1);
        broker.ask("delete", "WORK");
        assertEquals(0, broker.number("BorrowedBytes"));
    }

    @ParameterizedTest
    @ValueSource(ints = {3, 20})
    void expiredMessagesBehindLiveOnesLeaveMemoryToProducers(int queues) throws Exception {
        broker.start(directory, "mebibytes=1", "useCache=false");
        for (int queue = 0; queue < queues; queue++) {
            try (Endpoint sender = Endpoint.sender(broker, "IDLE" + queue, AUTO_ACKNOWLEDGE)) {
                for (int number = 0; number < 20; number++) {
                    sender.send(number, 3 << 10);
                }
                sender.producer.setTimeToLive(ExpiryClock.TIME_TO_LIVE);
                sender.send(20, 3 << 10);
            }
        }
        broker.occupy(98);
        broker.ask("advanceClock");
        broker.ask("expire", ".*");
        broker.ask("expire", ".*");
        assertAtMost(99, "percent");
        fill(broker, "NEW", 1);
    }
}
