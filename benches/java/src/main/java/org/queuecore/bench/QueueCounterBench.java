package org.queuecore.bench;

import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.LongAdder;
import org.apache.activemq.broker.EmptyBroker;
import org.apache.activemq.broker.region.cursors.FilePendingMessageCursor;
import org.apache.activemq.broker.region.cursors.VMPendingMessageCursor;
import org.apache.activemq.usage.MemoryUsage;
import org.apache.activemq.usage.SystemUsage;

/**
 * What persistent queues do with their counters, without the rest of the broker. A producer's thread asks for space and counts
 * a message, and a consumer's thread frees it. As in a broker, each queue listens
 * to its own counter, and a connection's subscription for advisories to the broker's.
 */
public final class QueueCounterBench {
    /** ActiveMQ's default with a heap of 1 GiB. */
    static final long LIMIT = 717L << 20;
    static final int MESSAGE_BYTES = 10 << 10;
    /** The default prefetch. */
    private static final int WINDOW = 1000;
    /** The threads tell each other of so many messages at a time. */
    private static final int BATCH = 100;
    private static final LongAdder MESSAGES = new LongAdder();

    private final MemoryUsage[] queues;
    private final VMPendingMessageCursor[] cursors;
    private final AtomicLong inFlight = new AtomicLong();

    private QueueCounterBench(SystemUsage broker, int count) {
        queues = new MemoryUsage[count];
        cursors = new VMPendingMessageCursor[count];
        for (int i = 0; i < count; i++) {
            SystemUsage queue = new SystemUsage(broker, "queue" + i);
            queue.start();
            queues[i] = queue.getMemoryUsage();
            queues[i].addUsageListener((usage, from, to) -> { });
            cursors[i] = new VMPendingMessageCursor(false);
            cursors[i].setSystemUsage(queue);
        }
    }

    private void produce() {
        for (int queue = 0; ; inFlight.addAndGet(BATCH)) {
            while (inFlight.get() >= WINDOW) {
                Thread.onSpinWait();
            }
            for (int i = 0; i < BATCH; i++, queue = next(queue)) {
                if (queues[queue].isFull() || !cursors[queue].hasSpace()) {
                    throw new IllegalStateException("the broker is full");
                }
                queues[queue].increaseUsage(MESSAGE_BYTES);
            }
        }
    }

    private void consume() {
        for (int queue = 0; ; inFlight.addAndGet(-BATCH)) {
            while (inFlight.get() == 0) {
                Thread.onSpinWait();
            }
            for (int i = 0; i < BATCH; i++, queue = next(queue)) {
                queues[queue].decreaseUsage(MESSAGE_BYTES);
            }
            MESSAGES.add(BATCH);
        }
    }

    private int next(int queue) {
        return queue + 1 == queues.length ? 0 : queue + 1;
    }

    /** Prints the messages per second. Arguments: the number of queues of each pair of threads; threads. */
    public static void main(String[] args) throws Exception {
        SystemUsage broker = new SystemUsage();
        broker.setExecutor(new ThreadPoolExecutor(1, 1, 0, TimeUnit.SECONDS, new LinkedBlockingQueue<>()));
        broker.getMemoryUsage().setLimit(LIMIT);
        broker.start();
        broker.getMemoryUsage().addUsageListener(new FilePendingMessageCursor(new EmptyBroker(), "advisories", false));
        for (int pair = 0; pair < (Integer.parseInt(args[1]) + 1) / 2; pair++) {
            QueueCounterBench bench = new QueueCounterBench(broker, Integer.parseInt(args[0]));
            new Thread(bench::produce).start();
            new Thread(bench::consume).start();
        }
        Thread.sleep(2000);
        SharedWrites.printResult(broker.getMemoryUsage(), MESSAGES, 1000);
        System.exit(0);
    }
}
