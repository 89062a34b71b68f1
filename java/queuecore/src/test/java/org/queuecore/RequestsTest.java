package org.queuecore;

import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Phaser;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class RequestsTest {
    private final UsageTracker broker = new UsageTracker(1000);
    private final UsageTracker queue = new UsageTracker(1000, broker);

    private Future<Boolean> reserveOnAThread(long bytes) {
        FutureTask<Boolean> result = new FutureTask<>(() -> queue.reserve(bytes, 1, DAYS));
        Threads.FACTORY.newThread(result).start();
        while (broker.stats().waiting == 0) {
            Thread.yield();
        }
        return result;
    }

    @Test
    void manyNotificationsShareFewThreads() {
        queue.increase(1000);
        Set<Thread> threads = ConcurrentHashMap.newKeySet();
        List<CompletableFuture<Void>> calls = new ArrayList<>();
        for (int i = 0; i < 10_000; i++) {
            calls.add(queue.whenBelow(50).thenRun(() -> threads.add(Thread.currentThread())));
        }
        queue.decrease(1000);
        calls.forEach(CompletableFuture::join);
        assertTrue(threads.size() <= 2 * Notices.MOST_THREADS, threads.size() + " threads");
    }

    @Test
    void callbacksThatBlockDoNotStopOthers() {
        queue.increase(1000);
        Phaser allRun = new Phaser(Notices.MOST_THREADS + 1);
        for (int i = 0; i < Notices.MOST_THREADS; i++) {
            queue.whenBelow(50).thenRun(allRun::arriveAndAwaitAdvance);
        }
        queue.decrease(1000);
        assertEquals(1, allRun.arriveAndAwaitAdvance());
    }

    /**
     * Overflows the stack, and then retries the decrease in each frame as the stack unwinds, until one call succeeds.
     */
    private void decreaseAtTheEndOfTheStack() {
        try {
            decreaseAtTheEndOfTheStack();
        } catch (StackOverflowError e) {
            queue.decrease(1000);
        }
    }

    @Test
    void aDecreaseNearAStackOverflowWakesAll() throws Exception {
        queue.increase(1000);
        Future<Void> below = queue.whenBelow(50);
        Future<Boolean> reserved = reserveOnAThread(10);
        decreaseAtTheEndOfTheStack();
        below.get();
        assertTrue(reserved.get());
    }

    @Test
    void aDecreaseNearAStackOverflowStillGrantsAnAdmission() throws Exception {
        queue.increase(1000);
        CompletableFuture<Admission> admitted = new CompletableFuture<>();
        queue.admitAsync(10, 1, DAYS, Runnable::run, admitted::complete);
        decreaseAtTheEndOfTheStack();
        assertTrue(admitted.get().isGranted());
    }

    @Test
    void aHoldLastsForTheStallTimeout() throws Exception {
        assertThrows(IllegalArgumentException.class, () -> queue.setStallTimeout(Duration.ofSeconds(-1)));
        queue.setStallTimeout(Duration.ofSeconds(Long.MAX_VALUE));
        queue.increase(900);
        Future<Boolean> large = reserveOnAThread(500);
        while (queue.stats().heldBytes == 0) {
            assertFalse(queue.tryReserve(200));
        }
        assertFalse(queue.reserve(10, 200, MILLISECONDS));
        queue.decrease(900);
        assertTrue(large.get());
    }

    @Test
    void thereAreAThousandLevelsAtMost() {
        UsageTracker[] last = {queue};
        for (int levels = 2; levels < 1000; levels++) {
            last[0] = new UsageTracker(0, last[0]);
        }
        assertThrows(IllegalArgumentException.class, () -> new UsageTracker(0, last[0]));
        last[0].increase(1000);
        assertTrue(last[0].isFull());
    }
}
