// Applies backpressure on an event loop, which must never block. A connection is paused while its messages wait for
// memory, and is resumed after a grant, a timeout, the deletion of its queue, or a shutdown.
//
// With Netty, the loop is ctx.executor(), onPublish is channelRead, onDisconnect is channelInactive, and pause and
// resume are config().setAutoRead(false) and setAutoRead(true). Its NIO transport reports no disconnect during a pause,
// so the timeout is what ends the pause of a client that has left.
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.ArrayDeque;
import java.util.HashSet;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import org.queuecore.Admission;
import org.queuecore.UsageTracker;

class Backpressure {
    record Message(byte[] body, Admission admission) {}

    /** Any thread may use a queue, because its producers can be on different event loops. */
    static class MessageQueue {
        final UsageTracker memory;
        private final Queue<Message> messages = new ArrayDeque<>();
        private boolean isDeleted;

        MessageQueue(UsageTracker broker) {
            memory = new UsageTracker(64L << 20, broker);
        }

        /** Returns false if another thread has deleted the queue since the message was admitted. */
        synchronized boolean add(Message message) {
            return !isDeleted && messages.add(message);
        }

        synchronized void consume() {
            try (Admission _ = messages.remove().admission()) { // releases the bytes, even if the delivery throws
                System.out.println("a consumer takes a message");
            }
        }

        synchronized void delete() {
            isDeleted = true;
            messages.clear();
            memory.close(); // releases the bytes of all messages, and calls back the waiting producers
        }
    }

    /** Only the connection's event loop calls these methods. */
    static class Connection {
        private final Socket socket;
        private final Executor loop;
        private final long timeoutMillis;

        Connection(Socket socket, Executor loop, long timeoutMillis) {
            this.socket = socket;
            this.loop = loop;
            this.timeoutMillis = timeoutMillis;
        }

        // [async]
        private final Set<Admission> pending = new HashSet<>(); // one read can contain several messages

        void onPublish(MessageQueue queue, long id, byte[] body) {
            socket.pause();
            pending.add(queue.memory.admitAsync(body.length, timeoutMillis, MILLISECONDS, loop, admission -> {
                Admission.Outcome outcome = admission.outcome();
                if (outcome == Admission.Outcome.CANCELLED || outcome == Admission.Outcome.REJECTED) {
                    return; // the connection has closed, or its event loop has shut down
                }
                pending.remove(admission);
                if (pending.isEmpty()) {
                    socket.resume(); // first, so that an exception below cannot leave the connection paused
                }
                if (admission.isGranted() && queue.add(new Message(body, admission))) {
                    socket.reply(id, "accepted"); // the consumer closes the admission
                } else {
                    admission.close();
                    socket.reply(id, outcome == Admission.Outcome.TIMED_OUT ? "the broker is full" : "the queue is gone");
                }
            }));
        }

        void onDisconnect() {
            pending.forEach(Admission::cancel); // also releases a grant whose callback has not started
            pending.clear();
        }
        // [async]
    }

    /** Stands in for a network connection. */
    record Socket(String name, Semaphore resumptions) {
        Socket(String name) {
            this(name, new Semaphore(0));
        }

        void pause() {
            System.out.println(name + " is paused");
        }

        void reply(long id, String text) {
            System.out.println(name + " is told about message " + id + ": " + text);
        }

        void resume() {
            System.out.println(name + " is resumed");
            resumptions.release();
        }
    }

    /** Runs a step of the demonstration on the event loop, and waits until the connection is resumed. */
    static void runUntilResumed(Connection connection, Runnable step) throws InterruptedException {
        CompletableFuture.runAsync(step, connection.loop).join();
        connection.socket.resumptions().acquire();
    }

    public static void main(String[] arguments) throws InterruptedException {
        UsageTracker broker = new UsageTracker(1L << 20);
        MessageQueue orders = new MessageQueue(broker);
        MessageQueue invoices = new MessageQueue(broker);
        byte[] body = new byte[1 << 20]; // fills the broker, but not a queue

        try (ExecutorService loop = Executors.newSingleThreadExecutor()) {
            Connection alice = new Connection(new Socket("alice"), loop, 60_000);
            Connection bob = new Connection(new Socket("bob"), loop, 60_000);
            Connection carol = new Connection(new Socket("carol"), loop, 10);
            runUntilResumed(alice, () -> alice.onPublish(orders, 1, body));

            runUntilResumed(alice, () -> {
                System.out.println("-- a full broker, and a disconnect while paused");
                bob.onPublish(invoices, 1, body);
                alice.onPublish(invoices, 2, body);
                orders.consume(); // the bytes go to bob, who is first in line
                bob.onDisconnect();
            });
            runUntilResumed(carol, () -> {
                System.out.println("-- a timeout");
                carol.onPublish(orders, 1, body);
            });
            runUntilResumed(alice, () -> {
                System.out.println("-- a deleted queue");
                alice.onPublish(orders, 3, body);
                orders.delete();
            });
            runUntilResumed(alice, () -> {
                System.out.println("-- a shutdown");
                alice.onPublish(invoices, 4, body);
                broker.close();
            });
        }
        invoices.consume();
        System.out.println(broker.usage() + " bytes in use");
        invoices.delete();
    }
}
// prints: alice is paused
// prints: alice is resumed
// prints: alice is told about message 1: accepted
// prints: -- a full broker, and a disconnect while paused
// prints: bob is paused
// prints: alice is paused
// prints: a consumer takes a message
// prints: alice is resumed
// prints: alice is told about message 2: accepted
// prints: -- a timeout
// prints: carol is paused
// prints: carol is resumed
// prints: carol is told about message 1: the broker is full
// prints: -- a deleted queue
// prints: alice is paused
// prints: alice is resumed
// prints: alice is told about message 3: the queue is gone
// prints: -- a shutdown
// prints: alice is paused
// prints: alice is resumed
// prints: alice is told about message 4: the queue is gone
// prints: a consumer takes a message
// prints: 0 bytes in use
