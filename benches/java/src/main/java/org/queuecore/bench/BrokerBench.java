package org.queuecore.bench;

import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.LongAdder;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;

/** A broker with clients in the same virtual machine. Each producer has a destination and a consumer of its own. */
public final class BrokerBench {
    /** Far from the limit, so many messages of a producer are on their way. */
    private static final int WINDOW = 1000;
    private static final int STEP = 100;

    private final ActiveMQConnectionFactory clients = new ActiveMQConnectionFactory("vm://bench?create=false");
    private final LongAdder received = new LongAdder();
    private final boolean isAtLimit;
    private final boolean isQueue;

    private BrokerBench(boolean isAtLimit, boolean isQueue) {
        this.isQueue = isQueue;
        this.isAtLimit = isAtLimit;
    }

    private void startProducer(String name) throws JMSException {
        Semaphore window = new Semaphore(WINDOW);
        Connection receiving = clients.createConnection();
        Session consumer = receiving.createSession(false, Session.AUTO_ACKNOWLEDGE);
        Destination destination = isQueue ? consumer.createQueue(name) : consumer.createTopic(name);
        int[] count = new int[1];
        consumer.createConsumer(destination).setMessageListener(message -> {
            if (++count[0] % STEP == 0) {
                received.add(STEP);
                window.release(STEP);
            }
        });
        receiving.start();
        Connection sending = clients.createConnection();
        Session session = sending.createSession(false, Session.AUTO_ACKNOWLEDGE);
        MessageProducer producer = session.createProducer(destination);
        producer.setDeliveryMode(isQueue ? DeliveryMode.PERSISTENT : DeliveryMode.NON_PERSISTENT);
        new Thread(() -> {
            try {
                for (int i = 0; ; i++) {
                    if (i % STEP == 0 && !isAtLimit) {
                        window.acquire(STEP);
                    }
                    BytesMessage message = session.createBytesMessage();
                    message.writeBytes(new byte[isQueue ? QueueCounterBench.MESSAGE_BYTES : 1024]);
                    producer.send(message);
                }
            } catch (JMSException | InterruptedException e) {
                e.printStackTrace();
            }
        }).start();
    }

    /**
     * Prints the messages per second. Arguments: "topic", "limit" for producers that the broker blocks, "queue" for
     * persistent queues in a KahaDB that does not wait for the disk, or "synced" for one that does; producers.
     * {@code -Duncached=true} sets the policy that docs/activemq.md recommends.
     */
    public static void main(String[] args) throws Exception {
        boolean isAtLimit = args[0].equals("limit");
        boolean isSynced = args[0].equals("synced");
        boolean isQueue = isSynced || args[0].equals("queue");
        BrokerService broker = new BrokerService();
        broker.setBrokerName("bench");
        broker.setPersistent(isQueue);
        if (isQueue) {
            broker.setDataDirectory("benches/java/target/data");
            broker.setDeleteAllMessagesOnStartup(true);
            broker.setUseShutdownHook(false);
            ((KahaDBPersistenceAdapter) broker.getPersistenceAdapter()).setJournalDiskSyncStrategy(isSynced ? "always" : "never");
        }
        if (Boolean.getBoolean("uncached")) {
            PolicyEntry policy = new PolicyEntry();
            policy.setUseCache(false);
            policy.setMaxExpirePageSize(5);
            broker.setDestinationPolicy(new PolicyMap());
            broker.getDestinationPolicy().setDefaultEntry(policy);
        }
        broker.setUseJmx(false);
        broker.getSystemUsage().getMemoryUsage().setLimit(isAtLimit ? 4 << 20 : isQueue ? QueueCounterBench.LIMIT : 1 << 30);
        broker.start();
        BrokerBench bench = new BrokerBench(isAtLimit, isQueue);
        bench.startProducer("first");
        Thread.sleep(2000); // One alone leaves time for the compiler.
        for (int i = 1; i < Integer.parseInt(args[1]); i++) {
            bench.startProducer("topic" + i);
        }
        Thread.sleep(isQueue ? 6000 : 3000);
        SharedWrites.printResult(broker.getSystemUsage().getMemoryUsage(), bench.received, 2000);
        System.out.println("percent " + broker.getSystemUsage().getMemoryUsage().getPercentUsage());
        System.exit(0);
    }
}
