package org.queuecore.bench;

import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.File;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.LongAdder;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;
import org.apache.activemq.util.IOHelper;

/** Measures a broker whose clients run in the same JVM. Each producer has its own destination and consumer. */
public final class BrokerBench {
    /** The number of messages that each producer may have outstanding when the broker is far from its limit. */
    private static final int WINDOW = 1000;
    private static final int STEP = 100;
    private static final int QUEUE_MESSAGE_BYTES = 10 << 10;
    /** ActiveMQ's default memory limit with a heap of 1 GiB. */
    private static final long DEFAULT_LIMIT = 717L << 20;
    private static final long MEASURED_MILLIS = 2000;
    /** The time allowed for the workload to ramp up after a pause, or for consumers to drain before one. */
    private static final long SETTLING_MILLIS = 200;

    private final ActiveMQConnectionFactory clients = new ActiveMQConnectionFactory("vm://bench?create=false");
    private final LongAdder received = new LongAdder();
    private final boolean isAtLimit;
    private final boolean isQueue;
    /** Producers wait at this gate before each message. It is open while the workload runs. */
    private volatile CountDownLatch gate = new CountDownLatch(0);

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
                    gate.await();
                    if (i % STEP == 0 && !isAtLimit) {
                        window.acquire(STEP);
                    }
                    BytesMessage message = session.createBytesMessage();
                    message.writeBytes(new byte[isQueue ? QUEUE_MESSAGE_BYTES : 1024]);
                    producer.send(message);
                }
            } catch (JMSException | InterruptedException e) {
                e.printStackTrace();
            }
        }).start();
    }

    /** Pauses the producers, and returns once the consumers have stopped receiving messages. */
    private void pause() throws InterruptedException {
        gate = new CountDownLatch(1);
        long before;
        do {
            before = received.sum();
            Thread.sleep(SETTLING_MILLIS);
        } while (received.sum() > before);
    }

    private void resume() throws InterruptedException {
        gate.countDown();
        Thread.sleep(SETTLING_MILLIS);
    }

    private void printRate() throws InterruptedException {
        long before = received.sum();
        long start = System.nanoTime();
        Thread.sleep(MEASURED_MILLIS);
        System.out.println("result " + (received.sum() - before) * 1e9 / (System.nanoTime() - start));
    }

    /**
     * Warms up, and then runs the workload for one window per byte of input, printing the throughput in messages per
     * second.
     *
     * <p>The arguments are the workload and the number of producers. The workload is "topic", "limit" (the broker
     * blocks the producers), "queue" (persistent queues in KahaDB, without syncing to disk) or "synced" (the same with
     * syncing). {@code -Duncached=true} sets the policy that queuecore-activemq/README.md recommends.
     */
    public static void main(String[] args) throws Exception {
        boolean isAtLimit = args[0].equals("limit");
        boolean isSynced = args[0].equals("synced");
        boolean isQueue = isSynced || args[0].equals("queue");
        BrokerService broker = new BrokerService();
        broker.setBrokerName("bench");
        broker.setPersistent(isQueue);
        File data = new File("java/bench/target/data-" + ProcessHandle.current().pid());
        if (isQueue) {
            broker.setDataDirectoryFile(data);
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
        broker.getSystemUsage().getMemoryUsage().setLimit(isAtLimit ? 4 << 20 : isQueue ? DEFAULT_LIMIT : 1 << 30);
        broker.start();
        BrokerBench bench = new BrokerBench(isAtLimit, isQueue);
        bench.startProducer("first");
        Thread.sleep(2000); // A single producer leaves CPU time for the JIT compiler.
        for (int i = 1; i < Integer.parseInt(args[1]); i++) {
            bench.startProducer("topic" + i);
        }
        WarmUp.awaitSteadyRate(bench.received);
        bench.pause();
        System.out.println("warm");
        while (System.in.read() >= 0) {
            bench.resume();
            bench.printRate();
            bench.pause();
            System.out.println("idle");
        }
        IOHelper.delete(data);
        System.exit(0);
    }
}
