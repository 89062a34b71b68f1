package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.jms.JMSException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Checks that every message is delivered once and in order under random {@link Traffic}, while the broker's memory
 * usage jumps across all paging thresholds, and after {@code kill -9}. {@code -Dseeds=N} selects N longer runs, each
 * with stock ActiveMQ as a control.
 */
@Timeout(value = 1, unit = TimeUnit.HOURS)
@Tag("slow")
class DeliveryIT {
    private static final boolean IS_LONG = Integer.getInteger("seeds") != null;
    private static final List<Integer> OCCUPIED_PERCENTS = List.of(0, 0, 40, 68, 75, 88, 94, 97, 98, 100);
    private static final String SAFE_TOPIC = "topic://UNCACHED";
    /**
     * A topic whose delivery faults are printed but do not fail the test. Stock ActiveMQ has such faults too, if a
     * durable subscriber reads during concurrent transactions or reconnects before the subscription's cache is
     * disabled. It then occasionally rolls back the subscriber's commit as well.
     */
    private static final String RACY_TOPIC = "topic://RACY";

    @TempDir
    private Path directory;

    private interface Step {
        void run(Random random) throws JMSException;
    }

    @Test
    void kahaDb() throws Exception {
        check("kahadb");
    }

    @Test
    @Tag("jdbc")
    void jdbc() throws Exception {
        check("jdbc");
    }

    private void check(String store) throws Exception {
        for (int seed = 0; seed < Integer.getInteger("seeds", 1); seed++) {
            if (IS_LONG) {
                System.out.println(store + ", seed " + seed + ": unchanged " + run(store, seed, Mode.OFF));
            }
            for (Mode mode : List.of(Mode.CONSUMERS, Mode.TRUE)) {
                Map<String, Integer> faults = run(store, seed, mode);
                String name = store + ", seed " + seed + ": paging=" + mode;
                if (IS_LONG) {
                    System.out.println(name + " " + faults);
                }
                faults.keySet().removeIf(fault -> fault.startsWith(RACY_TOPIC));
                if (mode == Mode.CONSUMERS && store.equals("jdbc")) {
                    // This mode does not patch topic cursors, and stock ActiveMQ also loses this topic's messages with
                    // JDBC.
                    faults.remove(SAFE_TOPIC + " lost");
                }
                assertEquals(Map.of(), faults, name);
            }
        }
    }

    /**
     * Runs random traffic before and after killing the broker, and returns the number of delivery faults of each kind.
     */
    private Map<String, Integer> run(String store, int seed, Mode mode) throws Exception {
        Random random = new Random(seed);
        Path data = Files.createTempDirectory(directory, store);
        List<Traffic> all = new ArrayList<>(List.of(new Traffic("A", 3), new Traffic("B", 1), new Traffic(SAFE_TOPIC, 1)));
        // Derby deadlocks on ActiveMQ's table of acknowledgements if two durable subscribers commit at once.
        if (IS_LONG && !store.equals("jdbc")) {
            all.add(new Traffic(RACY_TOPIC, 2));
        }
        for (boolean isKilled : new boolean[] {true, false}) {
            try (BrokerProcess broker = mode == Mode.OFF ? new BrokerProcess() : mode.launch()) {
                // Without strictOrderDispatch, ActiveMQ reorders the messages that a consumer leaves unacknowledged.
                broker.start(data, "store=" + store, "mebibytes=4", "expireMessagesPeriod=300", "strictOrderDispatch=true");
                Endpoint.drain(broker, SAFE_TOPIC, 0);
                Endpoint.drain(broker, RACY_TOPIC, 0);
                assertTrue(mode == Mode.OFF || broker.ask("PagingMode").equals(mode.toString()));
                runClients(broker, all, random, isKilled);
            }
        }
        Map<String, Integer> counts = new TreeMap<>();
        all.forEach(traffic -> traffic.faults().forEach(fault -> counts.merge(fault.split(": ")[0], 1, Integer::sum)));
        return counts;
    }

    private static void runClients(BrokerProcess broker, List<Traffic> all, Random random, boolean isKilled) throws Exception {
        AtomicBoolean isSending = new AtomicBoolean(true);
        AtomicBoolean isReceiving = new AtomicBoolean(true);
        List<FutureTask<Void>> producers = new ArrayList<>();
        List<FutureTask<Void>> consumers = new ArrayList<>();
        int goal = all.stream().mapToInt(Traffic::confirmedSends).sum() + (IS_LONG ? 3000 : 1000);
        for (Traffic traffic : all) {
            for (int i = 0; i < traffic.producers(); i++) {
                int producer = i;
                producers.add(repeat(isSending, traffic.clientLock(), random.nextLong(), own -> traffic.produce(broker, producer, own)));
            }
            consumers.add(repeat(isReceiving, traffic.clientLock(), random.nextLong(), own -> traffic.consume(broker, own)));
        }
        while (all.stream().mapToInt(Traffic::confirmedSends).sum() < goal && producers.stream().noneMatch(FutureTask::isDone)) {
            broker.occupy(OCCUPIED_PERCENTS.get(random.nextInt(OCCUPIED_PERCENTS.size())));
            Thread.sleep(random.nextInt(80));
        }
        isSending.set(false);
        if (isKilled) {
            isReceiving.set(false);
            broker.kill();
            join(producers);
        } else {
            broker.occupy(0);
            join(producers);
            awaitDelivery(all);
            isReceiving.set(false);
        }
        join(consumers);
    }

    /**
     * Waits until all required messages have arrived, or until a minute passes without progress. The timeout serves
     * only to turn a hang into a test failure.
     */
    private static void awaitDelivery(List<Traffic> all) throws InterruptedException {
        int missing = Integer.MAX_VALUE;
        for (int idleRounds = 0; missing > 0 && idleRounds < 600; ) {
            Thread.sleep(100);
            int before = missing;
            missing = all.stream().mapToInt(Traffic::missing).sum();
            idleRounds = missing < before ? 0 : idleRounds + 1;
        }
    }

    private static FutureTask<Void> repeat(AtomicBoolean isOn, Lock lock, long seed, Step step) {
        FutureTask<Void> task = new FutureTask<>(() -> {
            Random random = new Random(seed);
            try {
                while (isOn.get()) {
                    lock.lock();
                    try {
                        step.run(random);
                    } finally {
                        lock.unlock();
                    }
                }
            } catch (JMSException e) {
                if (isOn.get()) { // Once isOn is false, errors are expected, because the broker may have been killed.
                    throw e;
                }
            }
            return null;
        });
        new Thread(task).start();
        return task;
    }

    private static void join(List<FutureTask<Void>> tasks) throws Exception {
        for (FutureTask<Void> task : tasks) {
            task.get(2, TimeUnit.MINUTES);
        }
    }
}
