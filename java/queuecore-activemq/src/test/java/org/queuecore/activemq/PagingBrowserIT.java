package org.queuecore.activemq;

import static jakarta.jms.Session.AUTO_ACKNOWLEDGE;
import static jakarta.jms.Session.SESSION_TRANSACTED;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.queuecore.activemq.Endpoint.drain;
import static org.queuecore.activemq.Endpoint.fill;

import java.nio.file.Path;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import org.apache.activemq.command.ActiveMQQueue;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests JMS browsers with {@code paging=consumers}. */
class PagingBrowserIT extends PagingFixture {
    static List<Mode> modes() {
        return List.of(Mode.CONSUMERS);
    }

    /** Opens a browser that reads nothing, and returns once the broker has finished dispatching to it. */
    private static void leaveBrowserOpen(Endpoint client, String name) throws Exception {
        client.session.createBrowser(new ActiveMQQueue(name)).getEnumeration();
        client.awaitBroker();
        while (broker.number("activeBrowsers", name) > 0) {
            Thread.sleep(10);
        }
    }

    @Test
    void openBrowsersLeaveTheReserveToConsumers() throws Exception {
        broker.start(directory, "mebibytes=16", "useCache=false");
        fill(broker, "WORK", 50);
        for (int queue = 0; queue < 8; queue++) {
            fill(broker, "IDLE" + queue, 40);
        }
        broker.occupy(100);
        try (Endpoint client = Endpoint.sender(broker, "WORK", AUTO_ACKNOWLEDGE)) {
            for (int queue = 0; queue < 8; queue++) {
                leaveBrowserOpen(client, "IDLE" + queue);
                broker.ask("dispatch", "IDLE" + queue);
            }
            assertEquals(0, broker.number("BorrowedBytes"));
            try (Endpoint receiver = Endpoint.receiver(broker, "WORK", SESSION_TRANSACTED)) {
                for (int first = 0; first < 50; first += 10) {
                    receiver.expectRange(first, first + 10);
                    receiver.session.commit();
                }
            }
        }
    }

    @Test
    void aQueueWithAnOpenBrowserBorrowsOnlyWhileItHasAConsumer() throws Exception {
        broker.start(directory, "mebibytes=16", "useCache=false", "producerFlowControl=false");
        fill(broker, "WORK", 100);
        broker.occupy(100);
        try (Endpoint client = Endpoint.sender(broker, "WORK", AUTO_ACKNOWLEDGE)) {
            leaveBrowserOpen(client, "WORK");
            drain(broker, "WORK", 100);
            client.sendRange(0, 100);
            broker.ask("dispatch", "WORK");
            assertEquals(0, broker.number("BorrowedBytes"));
        }
    }

    @Test
    @Tag("slow")
    void aBrowserGetsNoLessThanFromAnUnchangedBroker() throws Exception {
        try (BrokerProcess unchanged = new BrokerProcess()) {
            for (int percent : new int[] {0, 80, 95, 99, 100}) {
                int control = browse(unchanged, directory.resolve("unchanged" + percent), percent);
                int messages = browse(broker, directory.resolve("agent" + percent), percent);
                assertTrue(messages >= control, messages + " instead of " + control + " at " + percent + " %");
                assertEquals(percent < 100, control > 0, control + " at " + percent + " %");
            }
        }
    }

    /** Returns how many messages a browser receives from the store while a second browser is left open. */
    private static int browse(BrokerProcess process, Path data, int percent) throws Exception {
        process.start(data, "mebibytes=16", "useCache=false");
        fill(process, "WORK", 100);
        process.occupy(percent);
        try (Endpoint client = Endpoint.sender(process, "WORK", AUTO_ACKNOWLEDGE)) {
            client.session.createBrowser(new ActiveMQQueue("WORK")).getEnumeration();
            Enumeration<?> messages = client.session.createBrowser(new ActiveMQQueue("WORK")).getEnumeration();
            return Collections.list(messages).size();
        }
    }
}
