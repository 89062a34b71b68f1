package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.ActiveMQBytesMessage;
import org.apache.activemq.command.ActiveMQDestination;

/** A connection that sends numbered, persistent messages to one destination, or receives them. */
final class Endpoint implements AutoCloseable {
    static final int MESSAGE_BYTES = 10 << 10;

    final ActiveMQConnection connection;
    final Session session;
    /** The JMS producer, or null if this endpoint only receives. */
    final MessageProducer producer;
    /** The JMS consumer, or null if this endpoint only sends. */
    final MessageConsumer consumer;

    private Endpoint(BrokerProcess broker, String name, int mode, boolean isSender) throws JMSException {
        ActiveMQDestination destination = ActiveMQDestination.createDestination(name, ActiveMQDestination.QUEUE_TYPE);
        boolean isDurable = destination.isTopic() && !isSender;
        connection = (ActiveMQConnection) new ActiveMQConnectionFactory(broker.url()).createConnection();
        if (isDurable) {
            connection.setClientID(destination.getPhysicalName());
        }
        connection.start();
        session = connection.createSession(mode == Session.SESSION_TRANSACTED, mode);
        producer = isSender ? session.createProducer(destination) : null;
        consumer = isSender ? null
                : isDurable ? session.createDurableSubscriber((Topic) destination, "test") : session.createConsumer(destination);
    }

    static Endpoint sender(BrokerProcess broker, String name, int mode) throws JMSException {
        return new Endpoint(broker, name, mode, true);
    }

    /** Connects a consumer, which is a durable subscriber if {@code name} starts with {@code topic://}. */
    static Endpoint receiver(BrokerProcess broker, String name, int mode) throws JMSException {
        return new Endpoint(broker, name, mode, false);
    }

    /**
     * Connects a consumer that can hold any number of unacknowledged messages. Its prefetch window is smaller than a
     * page, so the consumer asks the broker for more messages partway through each page.
     */
    static Endpoint holder(BrokerProcess broker, String name) throws JMSException {
        return receiver(broker, name + "?consumer.prefetchSize=100", Session.CLIENT_ACKNOWLEDGE);
    }

    /** Sends {@code count} messages, numbered from 0, over a new connection. */
    static void fill(BrokerProcess broker, String name, int count) throws JMSException {
        try (Endpoint sender = sender(broker, name, Session.AUTO_ACKNOWLEDGE)) {
            sender.sendRange(0, count);
        }
    }

    /** Consumes {@code count} messages over a new connection, and asserts that they are numbered in order from 0. */
    static void drain(BrokerProcess broker, String name, int count) throws JMSException {
        try (Endpoint receiver = receiver(broker, name, Session.AUTO_ACKNOWLEDGE)) {
            receiver.expectRange(0, count);
        }
    }

    static ActiveMQBytesMessage message(int number, int bytes) throws JMSException {
        ActiveMQBytesMessage message = new ActiveMQBytesMessage();
        message.setIntProperty("number", number);
        message.writeBytes(new byte[bytes]);
        return message;
    }

    void send(int number, int bytes) throws JMSException {
        producer.send(message(number, bytes));
    }

    /** Makes a round trip to the broker, to wait until it has handled this connection's asynchronous sends. */
    void awaitBroker() throws JMSException {
        session.createTemporaryQueue();
    }

    void sendRange(int first, int end) throws JMSException {
        for (int number = first; number < end; number++) {
            send(number, MESSAGE_BYTES);
        }
    }

    /** Asserts that messages {@code first} to {@code end - 1} arrive in order, and returns the last one. */
    Message expectRange(int first, int end) throws JMSException {
        Message message = null;
        for (int number = first; number < end; number++) {
            message = consumer.receive(60_000);
            assertNotNull(message, "message " + number + " is missing");
            assertEquals(number, message.getIntProperty("number"));
        }
        return message;
    }

    @Override
    public void close() throws JMSException {
        connection.close();
    }
}
