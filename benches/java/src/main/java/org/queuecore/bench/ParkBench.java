package org.queuecore.bench;

import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import jdk.jfr.Recording;
import jdk.jfr.consumer.RecordedClass;
import jdk.jfr.consumer.RecordedEvent;
import jdk.jfr.consumer.RecordingFile;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.broker.BrokerService;

/** Counts with Flight Recorder how often threads park on a usage lock, while many producers send to non-persistent topics. */
public final class ParkBench {
    private static final int TOPICS = 60;
    private static final int MESSAGES_PER_PRODUCER = 250;

    /** The broker handles each send in the producer's thread, as it would in the thread of a TCP connection. */
    private final ActiveMQConnectionFactory clients = new ActiveMQConnectionFactory("vm://bench?create=false&async=false");
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Callable<Void>> producers = new ArrayList<>();
    private final Semaphore received = new Semaphore(0);

    private ParkBench(int producerCount) throws JMSException {
        clients.setWatchTopicAdvisories(false);
        for (int i = 0; i < TOPICS; i++) {
            Session session = connect();
            session.createConsumer(session.createTopic("topic" + i)).setMessageListener(message -> received.release());
        }
        CyclicBarrier start = new CyclicBarrier(producerCount);
        for (int i = 0; i < producerCount; i++) {
            Session session = connect();
            MessageProducer producer = session.createProducer(session.createTopic("topic" + i % TOPICS));
            producer.setDeliveryMode(DeliveryMode.NON_PERSISTENT);
            producers.add(() -> {
                start.await();
                for (int sent = 0; sent < MESSAGES_PER_PRODUCER; sent++) {
                    producer.send(session.createMessage());
                }
                return null;
            });
        }
    }

    private Session connect() throws JMSException {
        Connection connection = clients.createConnection();
        connection.start();
        return connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    }

    /** Returns the number of messages, once all have arrived. */
    private int sendAll() throws Exception {
        for (Future<Void> producer : threads.invokeAll(producers)) {
            producer.get();
        }
        int messages = producers.size() * MESSAGES_PER_PRODUCER;
        received.acquire(messages);
        return messages;
    }

    private static boolean isOnUsageLock(RecordedEvent park) {
        RecordedClass blocker = park.getClass("parkedClass");
        return blocker != null && blocker.getName().contains("ReentrantReadWriteLock") && park.getStackTrace() != null
                && park.getStackTrace().getFrames().stream()
                        .anyMatch(frame -> frame.getMethod().getType().getName().startsWith("org.apache.activemq.usage."));
    }

    private static long countParks(Recording recording) throws IOException {
        Path file = Files.createTempFile("parks", ".jfr");
        try {
            recording.dump(file);
            return RecordingFile.readAllEvents(file).stream().filter(ParkBench::isOnUsageLock).count();
        } finally {
            Files.delete(file);
        }
    }

    /** Prints the parks per million messages. Arguments: "topic"; producers. */
    public static void main(String[] args) throws Exception {
        BrokerService broker = new BrokerService();
        broker.setBrokerName("bench");
        broker.setPersistent(false);
        broker.setUseJmx(false);
        broker.setUseShutdownHook(false);
        broker.getSystemUsage().getMemoryUsage().setLimit(1 << 30);
        broker.start();
        ParkBench bench = new ParkBench(Integer.parseInt(args[1]));
        bench.sendAll(); // For the compiler.
        try (Recording recording = new Recording()) {
            recording.enable("jdk.ThreadPark").withoutThreshold().withStackTrace();
            recording.start();
            int messages = bench.sendAll();
            recording.stop();
            System.out.println("result " + 1e6 * countParks(recording) / messages);
        }
        System.exit(0);
    }
}
