package org.queuecore.activemq;

import static jakarta.jms.Session.AUTO_ACKNOWLEDGE;
import static jakarta.jms.Session.CLIENT_ACKNOWLEDGE;
import static jakarta.jms.Session.SESSION_TRANSACTED;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import jakarta.jms.TransactionRolledBackException;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import javax.transaction.xa.XAException;

/**
 * Generates random traffic on one destination, from one or more producers to one consumer. Records which sends and
 * acknowledgements the broker has confirmed, so that {@link #faults} can check the deliveries.
 */
final class Traffic {
    private final String name;
    private final Lock turn = new ReentrantLock(true);
    private final int producers;
    /** True for a topic with one producer. The producer then alternates with the subscriber, and no message expires. */
    private final boolean isStrictlySequential;
    /**
     * How many messages each producer has sent. A message's number modulo {@link #producers} identifies its producer.
     */
    private final int[] sendCounts;
    /** The messages that were sent and not rolled back. */
    private final Set<Integer> mayArrive = ConcurrentHashMap.newKeySet();
    /** The messages that the broker has confirmed and that never expire. */
    private final Set<Integer> mustArrive = ConcurrentHashMap.newKeySet();
    /**
     * The messages that the consumer has acknowledged. The broker may have been killed before it recorded some of these
     * acknowledgements.
     */
    private final Set<Integer> arrived = ConcurrentHashMap.newKeySet();
    /** The messages whose acknowledgement the broker has confirmed. */
    private final List<Integer> acknowledged = new ArrayList<>();
    /** The batches whose acknowledgement the broker rolled back, although the consumer committed it. */
    private final List<List<Integer>> rolledBack = new ArrayList<>();

    Traffic(String name, int producers) {
        this.name = name;
        this.producers = producers;
        isStrictlySequential = name.startsWith("topic:") && producers == 1;
        sendCounts = new int[producers];
    }

    /** Returns the lock that a client holds while connected. The lock is shared only if clients must alternate. */
    Lock clientLock() {
        return isStrictlySequential ? turn : new ReentrantLock();
    }

    int producers() {
        return producers;
    }

    int missing() {
        return (int) mustArrive.stream().filter(number -> !arrived.contains(number)).count();
    }

    int confirmedSends() {
        return mustArrive.size();
    }

    /** Connects and sends a few batches. */
    void produce(BrokerProcess broker, int producer, Random random) throws JMSException {
        boolean isTransacted = random.nextBoolean();
        try (Endpoint sender = Endpoint.sender(broker, name, isTransacted ? SESSION_TRANSACTED : AUTO_ACKNOWLEDGE)) {
            for (int batches = 1 + random.nextInt(8); batches > 0; batches--) {
                boolean expires = !isStrictlySequential && random.nextInt(8) == 0;
                sender.producer.setTimeToLive(expires ? 1 + random.nextInt(200) : 0);
                List<Integer> batch = new ArrayList<>();
                for (int left = 1 + random.nextInt(20); left > 0; left--) {
                    int number = sendCounts[producer]++ * producers + producer;
                    batch.add(number);
                    mayArrive.add(number);
                    sender.send(number, random.nextInt(8 << 10));
                }
                if (isTransacted && random.nextInt(5) == 0) {
                    batch.forEach(mayArrive::remove);
                    sender.session.rollback();
                    continue;
                }
                if (isTransacted) {
                    sender.session.commit();
                }
                if (!expires) {
                    mustArrive.addAll(batch);
                }
            }
        }
    }

    /** Connects, receives a few batches, and may disconnect without acknowledging the last one. */
    void consume(BrokerProcess broker, Random random) throws JMSException {
        // Durable subscribers always use transactions, because KahaDB confirms a subscriber's non-transacted
        // acknowledgement before it is on disk.
        boolean isTransacted = name.startsWith("topic:") || random.nextBoolean();
        // With several producers, the prefetch window must cover the backlog. Otherwise a consumer could take only some
        // of the messages that the previous consumer left unacknowledged, and ActiveMQ would then deliver out of order.
        String options = "?consumer.prefetchSize=" + (producers > 1 ? 10_000 : List.of(1, 10, 100, 1000).get(random.nextInt(4)));
        try (Endpoint receiver = Endpoint.receiver(broker, name + options, isTransacted ? SESSION_TRANSACTED : CLIENT_ACKNOWLEDGE)) {
            receiver.connection.setSendAcksAsync(false);
            for (int batches = 1 + random.nextInt(20); batches > 0; batches--) {
                List<Integer> batch = new ArrayList<>();
                Message last = null;
                for (int left = 1 + random.nextInt(60); left > 0; left--) {
                    Message message = receiver.consumer.receive(20);
                    if (message == null) {
                        break;
                    }
                    batch.add(message.getIntProperty("number"));
                    last = message;
                }
                if (last == null) {
                    continue;
                }
                if (random.nextInt(20) == 0) {
                    return;
                }
                if (isTransacted && random.nextInt(8) == 0) {
                    receiver.session.rollback();
                    continue;
                }
                arrived.addAll(batch);
                if (!isTransacted) {
                    last.acknowledge();
                } else if (!tryCommit(receiver.session)) {
                    rolledBack.add(batch);
                    return;
                }
                acknowledged.addAll(batch);
            }
        }
    }

    /** Returns false if the broker rolls the transaction back, as it does after an acknowledgement that it cannot match. */
    private static boolean tryCommit(Session session) throws JMSException {
        try {
            session.commit();
            return true;
        } catch (JMSException e) {
            // OpenWire does not transmit the XAException's error code, so look at its cause.
            if (e.getCause() instanceof XAException && e.getCause().getCause() instanceof TransactionRolledBackException) {
                return false;
            }
            throw e;
        }
    }

    /** Returns the delivery faults that occurred. Call this only after all client threads have finished. */
    List<String> faults() {
        List<String> faults = new ArrayList<>();
        Set<Integer> seen = new TreeSet<>();
        int[] highest = new int[producers];
        for (int number : acknowledged) {
            if (!mayArrive.contains(number)) {
                faults.add(name + " delivered after a rollback: " + number);
            } else if (!seen.add(number)) {
                faults.add(name + " duplicated: " + number);
            } else if (number < highest[number % producers]) {
                faults.add(name + " reordered: " + number);
            }
            highest[number % producers] = Math.max(highest[number % producers], number);
        }
        rolledBack.forEach(batch -> faults.add(name + " rolled back: " + batch));
        mustArrive.stream().filter(number -> !arrived.contains(number)).forEach(number -> faults.add(name + " lost: " + number));
        return faults;
    }
}
