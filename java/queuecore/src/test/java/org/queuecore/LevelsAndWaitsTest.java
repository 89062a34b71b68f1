package org.queuecore;

import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.MICROSECONDS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Random;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class LevelsAndWaitsTest {
    private static final long LIMIT = 64 << 20;

    /** A producer thread that is already waiting for space when the constructor returns. */
    private static final class Producer {
        final FutureTask<Boolean> result;
        final Thread thread;

        Producer(UsageTracker tracker, long bytes) {
            result = new FutureTask<>(() -> tracker.reserve(bytes, Long.MAX_VALUE, DAYS));
            thread = Threads.FACTORY.newThread(result);
            thread.start();
            while (thread.isAlive() && thread.getState() != Thread.State.TIMED_WAITING) {
                Thread.yield();
            }
        }
    }

    private interface Use {
        void of(UsageTracker tracker) throws Exception;
    }

    @Test
    void aParentCountsAndLimitsItsChildren() {
        UsageTracker broker = new UsageTracker(100);
        UsageTracker queue = new UsageTracker(-1, broker);
        assertSame(broker, queue.parent());
        assertEquals(100, broker.limit());
        assertEquals(0, queue.limit());
        broker.watchPercent(true);
        assertTrue(queue.increase(60));
        assertFalse(queue.tryReserve(41));
        assertTrue(queue.tryReserve(40) && queue.isFull() && queue.isBelow(1));
        assertEquals(100, broker.usage());
        assertEquals(100, queue.usage());
    }

    @Test
    void marksAreExactAfterContention() throws Exception {
        UsageTracker tracker = new UsageTracker(LIMIT);
        UsageTrackerTest.inParallel(thread -> countUpAndDown(tracker, 500_000));
        Random random = new Random(1);
        long usage = 0;
        for (int i = 0; i < 400_000; i++) {
            long change = Math.max((random.nextInt(3000) - 1000) * (i < 190_000 ? 1 : -1), -usage);
            tracker.increase(change);
            usage += change;
            long percent = usage * 100 / LIMIT;
            for (int threshold : new int[] {-1, 0, 30, 70, 100, 110, 130, Integer.MAX_VALUE}) {
                assertEquals(percent < threshold, tracker.isBelow(threshold));
            }
            if (i > 300_000) {
                assertEquals(percent, tracker.percent());
            }
        }
    }

    @Test
    void eachWayToEndAWaitLeavesTheRightCount() throws Exception {
        UsageTracker broker = new UsageTracker(100);
        UsageTracker queue = new UsageTracker(0, broker);
        broker.increase(100);
        assertFalse(queue.reserve(1, 1, MILLISECONDS));
        assertFalse(queue.reserve(101, 1, DAYS));
        Producer interrupted = new Producer(queue, 10);
        Producer tooLarge = new Producer(queue, 90);
        Producer served = new Producer(queue, 20);
        interrupted.thread.interrupt();
        assertInstanceOf(InterruptedException.class, assertThrows(ExecutionException.class, interrupted.result::get).getCause());
        broker.setLimit(50);
        assertFalse(tooLarge.result.get());
        broker.decrease(100);
        assertTrue(served.result.get());
        assertEquals(20, broker.usage());
        assertEquals(20, queue.usage());
    }

    @Test
    void aLargeRequestStopsNobodyAndIsServedInTheEnd() throws Exception {
        UsageTracker tracker = new UsageTracker(LIMIT);
        tracker.increase(40 << 20);
        Producer large = new Producer(tracker, 30 << 20);
        for (int i = 0; i < LIMIT / 1024; i++) {
            assertTrue(tracker.reserve(1024, 1, DAYS));
            tracker.decrease(1024);
        }
        tracker.decrease(6 << 20);
        assertTrue(large.result.get());
    }

    @Test
    void theStatisticsShowWhoWaits() throws Exception {
        UsageTracker tracker = new UsageTracker(100);
        tracker.increase(90);
        Producer producer = new Producer(tracker, 50);
        assertFalse(tracker.tryReserve(20));
        Thread.sleep(3);
        UsageStats stats = tracker.stats();
        assertArrayEquals(new long[] {90, 100, 1, 0, 50, 10, 3},
                new long[] {stats.usage, stats.limit, stats.waiting, stats.waits, stats.oldestBytes, stats.heldBytes, stats.refusals});
        assertTrue(stats.oldestAge.toMillis() >= 3);
        tracker.decrease(90);
        assertTrue(producer.result.get());
    }

    @Test
    void firstContention() throws Exception {
        onFreshTrackers(tracker -> countUpAndDown(tracker, 3000));
    }

    @Test
    void firstWaiter() throws Exception {
        onFreshTrackers(tracker -> {
            for (int i = 0; i < 20; i++) {
                if (tracker.reserve(LIMIT, 20, MICROSECONDS)) {
                    tracker.decrease(LIMIT);
                }
            }
        });
    }

    @Test
    void firstWatcher() throws Exception {
        onFreshTrackers(tracker -> {
            tracker.increase(LIMIT / 10);
            tracker.watchPercent(true);
            tracker.decrease(LIMIT / 10);
        });
    }

    private static void countUpAndDown(UsageTracker tracker, int times) {
        for (int i = 0; i < times; i++) {
            tracker.increase(1000);
            tracker.decrease(1000);
        }
    }

    /**
     * Makes several threads race to apply {@code use} to each of many new trackers, and then asserts that every
     * tracker's usage is 0.
     */
    private static void onFreshTrackers(Use use) throws Exception {
        UsageTracker[] trackers = Stream.generate(() -> new UsageTracker(LIMIT)).limit(10_000).toArray(UsageTracker[]::new);
        AtomicInteger current = new AtomicInteger();
        UsageTrackerTest.inParallel(thread -> {
            for (int at = 0; at < trackers.length; at = current.get()) {
                use.of(trackers[at]);
                current.compareAndSet(at, at + 1);
            }
        });
        for (UsageTracker tracker : trackers) {
            assertEquals(0, tracker.usage());
            assertEquals(0, tracker.percent());
        }
    }
}
