package org.queuecore;

import static java.util.concurrent.TimeUnit.HOURS;
import static java.util.concurrent.TimeUnit.MICROSECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(300)
class CloseTest {
    private final ExecutorService threads = Executors.newCachedThreadPool(Threads.FACTORY);
    private final UsageTracker broker = new UsageTracker(100);

    @AfterEach
    void shutDown() {
        threads.shutdownNow();
    }

    private void awaitWaiters(int count) {
        while (broker.stats().waiting < count) {
            Thread.yield();
        }
    }

    @Test
    void childrenThatAClosedParentRejectsDoNotPileUpUntilTheNextCollection() {
        UsageTracker closed = new UsageTracker(0);
        closed.close();
        long before = UsageTracker.count();
        for (int attempt = 0; attempt < 1000; attempt++) {
            assertThrows(IllegalStateException.class, () -> new UsageTracker(0, closed));
        }
        long after = UsageTracker.count();
        assertTrue(after <= before, before + " trackers have become " + after);
    }

    @Test
    void theParentHasRoomAtOnce() throws Exception {
        Future<Boolean> producer;
        try (UsageTracker queue = new UsageTracker(0, broker)) {
            queue.increase(100);
            producer = threads.submit(() -> broker.reserve(30, 1, HOURS));
            awaitWaiters(1);
        }
        assertTrue(producer.get());
        assertEquals(30, broker.usage());
    }

    @Test
    void laterCallsCountNothing() throws Exception {
        UsageTracker queue = new UsageTracker(0, broker);
        broker.increase(10);
        queue.increase(50);
        queue.close();
        queue.close();
        queue.decrease(50);
        queue.increase(7);
        assertFalse(queue.tryReserve(1) || queue.tryAdmit(1) || queue.reserve(1, 1, HOURS) || queue.admit(1, 1, HOURS));
        assertTrue(queue.whenBelow(50).isCancelled());
        assertThrows(IllegalStateException.class, () -> new UsageTracker(0, queue));
        assertEquals(List.of(0L, 10L), List.of(queue.usage(), broker.usage()));
    }

    @Test
    void itsOwnWaitsEndAndNoOthers() throws Exception {
        UsageTracker queue = new UsageTracker(10, broker);
        queue.increase(10);
        broker.increase(90);
        Future<Boolean> own = threads.submit(() -> queue.reserve(5, 1, HOURS));
        Future<Boolean> other = threads.submit(() -> broker.reserve(50, 1, HOURS));
        Future<Void> below = queue.whenBelow(50);
        awaitWaiters(2);
        queue.close();
        assertFalse(own.get());
        assertThrows(CancellationException.class, below::get);
        broker.decrease(90);
        assertTrue(other.get());
    }

    @Test
    void childrenGoOnUntilTheLastIsClosedOrCollected() {
        UsageTracker tenant = new UsageTracker(0, broker);
        UsageTracker queue = new UsageTracker(0, tenant);
        new UsageTracker(0, tenant).increase(4);
        tenant.increase(1);
        tenant.close();
        assertTrue(queue.tryReserve(20));
        assertTrue(broker.usage() >= 21);
        queue.close();
        while (broker.usage() != 0) {
            System.gc();
        }
        assertEquals(0, tenant.usage());
    }

    @Test
    void itsOwnBytesCanBeGivenBackWhileAChildIsOpen() {
        UsageTracker queue = new UsageTracker(0, broker);
        broker.increase(100);
        broker.close();
        broker.decrease(100);
        assertTrue(queue.tryReserve(100));
    }

    @Test
    void twoClosesAtOnceNeverLetTheParentCountTooLittle() throws Exception {
        broker.increase(50);
        for (int round = 0; round < 20_000; round++) {
            UsageTracker tenant = new UsageTracker(0, broker);
            UsageTracker queue = new UsageTracker(0, tenant);
            queue.increase(50);
            AtomicBoolean hasStarted = new AtomicBoolean();
            Future<Boolean> other = threads.submit(() -> {
                hasStarted.set(true);
                tenant.close();
                return broker.tryReserve(51);
            });
            while (!hasStarted.get()) {
                Thread.yield();
            }
            queue.close();
            assertFalse(broker.tryReserve(51) || other.get());
        }
        assertEquals(50, broker.usage());
    }

    @Test
    void callsThatRaceWithItLeaveNothingInTheParent() throws Exception {
        for (int seed = 0; seed < 1500; seed++) {
            UsageTracker tenant = new UsageTracker(90, broker);
            List<UsageTracker> trackers = List.of(tenant, new UsageTracker(60, tenant), new UsageTracker(0, tenant));
            List<Callable<Void>> tasks = new ArrayList<>();
            for (int thread = 0; thread < 3; thread++) {
                Random random = new Random(seed * 3L + thread);
                UsageTracker closed = trackers.get(thread);
                tasks.add(() -> {
                    callAtRandom(trackers, random);
                    closed.close();
                    callAtRandom(trackers, random);
                    return null;
                });
            }
            for (Future<Void> task : threads.invokeAll(tasks)) {
                task.get();
            }
            assertEquals(List.of(0L, 0L), List.of(broker.usage(), tenant.usage()), "seed " + seed);
        }
    }

    private static void callAtRandom(List<UsageTracker> trackers, Random random) throws InterruptedException {
        for (int calls = random.nextInt(2000); calls > 0; calls--) {
            UsageTracker tracker = trackers.get(random.nextInt(trackers.size()));
            int kind = random.nextInt(500);
            if (kind == 0) {
                tracker.reserve(20, 50, MICROSECONDS);
            } else if (kind < 50) {
                tracker.tryReserve(5);
            } else {
                try {
                    tracker.increase(random.nextInt(20) - 10);
                } catch (IllegalStateException e) {
                    // The count has stopped at 0, which must not leave bytes in a parent either.
                }
            }
        }
    }

    @Test
    void statisticsCanBePrinted() {
        broker.increase(40);
        assertFalse(broker.tryReserve(70));
        assertEquals("UsageStats[usage=40, limit=100, waiting=0, waits=0, waited=PT0S, oldestBytes=0, oldestAge=PT0S, heldBytes=0,"
                + " refusals=1, excessReleases=0]", broker.stats().toString());
    }
}
