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
    /** Null in a receiver. */
    final MessageProducer producer;
    /** Null in a sender. */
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

    /** For a name that begins with {@code topic://}, it is a durable subscriber. */
    static Endpoint receiver(BrokerProcess broker, String name, int mode) throws JMSException {
        return new Endpoint(broker, name, mode, false);
    }

    /** Can hold any number of unacknowledged messages. Its small prefetch makes it ask for more within each page. */
    static Endpoint holder(BrokerProcess broker, String name) throws JMSException {
        return receiver(broker, name + "?consumer.prefetchSize=100", Session.CLIENT_ACKNOWLEDGE);
    }

    /** Sends the numbers from 0. */
    static void fill(BrokerProcess broker, String name, int count) throws JMSException {
        try (Endpoint sender = sender(broker, name, Session.AUTO_ACKNOWLEDGE)) {
            sender.sendRange(0, count);
        }
    }

    /** Expects the numbers from 0. */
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

    /** Returns when the broker has handled the sends that did not wait for it. */
    void awaitBroker() throws JMSException {
        session.createTemporaryQueue();
    }

    void sendRange(int first, int end) throws JMSException {
        for (int number = first; number < end; number++) {
            send(number, MESSAGE_BYTES);
        }
    }

    /** Returns the last message. */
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
