package org.queuecore;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;

class UsageTrackerTest {
    private static final int THREADS = 8;

    interface Task {
        void run(int thread) throws Exception;
    }

    static void inParallel(Task task) throws Exception {
        ExecutorService threads = Executors.newFixedThreadPool(THREADS, Threads.FACTORY);
        List<Future<?>> results = new ArrayList<>();
        for (int thread = 0; thread < THREADS; thread++) {
            int number = thread;
            results.add(threads.submit(() -> {
                task.run(number);
                return null;
            }));
        }
        for (Future<?> result : results) {
            result.get();
        }
        threads.shutdown();
    }

    @Test
    void oneThreadGetsWhatArithmeticSays() {
        for (int seed = 0; seed < 200; seed++) {
            Random random = new Random(seed);
            long limit = 1L << random.nextInt(45);
            int step = 1 + random.nextInt(3) * 7;
            boolean isWatched = random.nextBoolean();
            boolean mayBeNegative = seed % 2 == 0;
            UsageTracker tracker = mayBeNegative ? UsageTracker.allowingNegativeUsage(limit) : new UsageTracker(limit);
            tracker.setPercentStep(step);
            tracker.watchPercent(isWatched);
            long usage = 0;
            for (int i = 0; i < 1000; i++) {
                long percent = Math.max(usage, 0) * 100 / limit / step * step;
                assertEquals(usage, tracker.usage(), "seed " + seed);
                assertEquals(percent, tracker.percent(), "seed " + seed);
                assertEquals(usage >= limit, tracker.isFull(), "seed " + seed);

                long bytes = (long) (random.nextDouble() * (random.nextBoolean() ? limit : limit / 100));
                int action = random.nextInt(50);
                if (action == 0) {
                    limit = Math.max(1, limit / 2 * (1 + random.nextInt(3)));
                    tracker.setLimit(limit);
                } else if (action < 10) {
                    boolean fits = bytes == 0 || Math.max(usage, 0) + bytes <= limit;
                    assertEquals(fits, tracker.tryReserve(bytes), "seed " + seed);
                    usage += fits ? bytes : 0;
                } else {
                    long change = random.nextBoolean() ? bytes : -(mayBeNegative ? bytes : Math.min(bytes, usage));
                    usage += change;
                    boolean hasChanged = Math.max(usage, 0) * 100 / limit / step * step != percent;
                    assertEquals(isWatched && hasChanged, tracker.increase(change), "seed " + seed);
                    continue;
                }
                // Only `increase` reports, so begin anew.
                tracker.watchPercent(isWatched);
            }
        }
    }

    @Test
    void nothingIsLostBetweenThreads() throws Exception {
        for (long limit : new long[] {0, 1 << 20, 1L << 30, 1L << 40}) {
            UsageTracker tracker = new UsageTracker(limit);
            AtomicLong sum = new AtomicLong();
            inParallel(thread -> {
                Random random = new Random(thread);
                long own = 0;
                for (int i = 0; i < 200_000; i++) {
                    long bytes = random.nextInt(16 << 10);
                    if (own < bytes || random.nextBoolean()) {
                        tracker.increase(bytes);
                        own += bytes;
                    } else {
                        tracker.decrease(bytes);
                        own -= bytes;
                    }
                }
                sum.addAndGet(own);
            });
            assertEquals(sum.get(), tracker.usage());
        }
    }

    @Test
    void reservationsNeverExceedTheLimit() throws Exception {
        long limit = 100_000;
        UsageTracker tracker = new UsageTracker(limit);
        AtomicLong reserved = new AtomicLong();
        inParallel(thread -> {
            for (int i = 0; i < 100_000; i++) {
                if (tracker.tryReserve(999)) {
                    assertTrue(reserved.addAndGet(999) <= limit);
                    reserved.addAndGet(-999);
                    tracker.decrease(999);
                }
            }
        });
        assertEquals(0, tracker.usage());
    }

    /** As the agent for ActiveMQ does it: the thread that changes the percentage publishes it. */
    @Test
    void theLastPublishedPercentageIsTheFinalOne() throws Exception {
        UsageTracker tracker = new UsageTracker(1 << 20);
        tracker.watchPercent(true);
        int[] published = new int[1];
        inParallel(thread -> {
            Random random = new Random(thread);
            for (int i = 0; i < 50_000; i++) {
                long bytes = random.nextInt(1 << 19);
                for (long change : new long[] {bytes, i == 49_999 ? 0 : -bytes}) {
                    if (tracker.increase(change)) {
                        synchronized (published) {
                            published[0] = tracker.percent();
                        }
                    }
                }
            }
        });
        assertEquals(tracker.usage() * 100 >> 20, published[0]);
    }

    @Test
    void argumentsOutOfRangeChangeNothing() {
        UsageTracker tracker = new UsageTracker(1000);
        for (long bytes : new long[] {Long.MIN_VALUE, Long.MAX_VALUE, UsageTracker.MAX_BYTES + 1}) {
            assertThrows(IllegalArgumentException.class, () -> tracker.increase(bytes));
            assertThrows(IllegalArgumentException.class, () -> tracker.decrease(bytes));
            assertThrows(IllegalArgumentException.class, () -> tracker.tryReserve(bytes));
        }
        assertThrows(IllegalArgumentException.class, () -> tracker.tryReserve(-1));
        assertThrows(IllegalArgumentException.class, () -> tracker.setPercentStep(0));
        assertEquals(0, tracker.usage());
    }

    @Test
    void anOverflowedLimitDoesNotTurnBackpressureOff() {
        UsageTracker tracker = new UsageTracker(1000);
        for (long limit : new long[] {2 << 30, -2, Long.MIN_VALUE}) {
            String message = assertThrows(IllegalArgumentException.class, () -> new UsageTracker(limit)).getMessage();
            assertTrue(message.contains("2L << 30"), message);
            assertThrows(IllegalArgumentException.class, () -> tracker.setLimit(limit));
        }
        assertEquals(1000, tracker.limit());
    }

    @Test
    void aRejectedLimitLeavesNoTrackerBehind() {
        UsageTracker parent = new UsageTracker(0);
        long before = UsageTracker.count();
        for (int attempt = 0; attempt < 1000; attempt++) {
            assertThrows(IllegalArgumentException.class, () -> new UsageTracker(-2, parent));
        }
        long after = UsageTracker.count();
        assertTrue(after <= before, before + " trackers have become " + after);
    }

    @Test
    void withoutALimitItIsNeverFull() {
        for (long limit : new long[] {0, -1, Long.MAX_VALUE}) {
            UsageTracker tracker = new UsageTracker(limit);
            tracker.increase(UsageTracker.MAX_BYTES);
            assertEquals(0, tracker.percent());
            assertFalse(tracker.isFull());
        }
    }

    @Test
    void nativeMemoryIsFreedWithTheObject() throws Exception {
        long before = UsageTracker.count();
        for (int i = 0; i < 10_000; i++) {
            new UsageTracker(i).increase(1);
        }
        while (UsageTracker.count() > before) {
            System.gc();
            Thread.sleep(1);
        }
    }
}
