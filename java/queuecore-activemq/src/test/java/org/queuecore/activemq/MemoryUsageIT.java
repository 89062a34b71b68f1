package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import org.apache.activemq.usage.DefaultUsageCapacity;
import org.apache.activemq.usage.MemoryUsage;
import org.apache.activemq.usage.Usage;
import org.apache.activemq.usage.UsageCapacity;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The broker's class with our methods: what waits, calls back or listens depends on them. */
@Timeout(300)
class MemoryUsageIT {
    private final ThreadPoolExecutor executor =
            new ThreadPoolExecutor(1, 1, 0, TimeUnit.SECONDS, new LinkedBlockingQueue<>());
    private final MemoryUsage parent = new MemoryUsage("parent");
    private MemoryUsage child;

    @BeforeEach
    void start() {
        parent.setLimit(1000);
        parent.setExecutor(executor);
        parent.start();
        child = new MemoryUsage(parent, "child", 0.5f);
        child.setExecutor(executor);
        child.start();
    }

    @AfterEach
    void shutDown() {
        executor.shutdown();
    }

    @Test
    void aNegativeLimitThatActiveMqAcceptsDoesNotBreakTheBroker() {
        parent.setLimit(2 << 30);
        child.increaseUsage(5000);
        assertEquals(2 << 30, parent.getLimit());
        assertFalse(child.isFull());
    }

    @Test
    void aReleaseBeforeItsIncreaseLeavesNoBytesAsInActiveMq() {
        child.decreaseUsage(300);
        assertEquals(-300, child.getUsage());
        assertEquals(-300, parent.getUsage());
        child.increaseUsage(300);
        assertEquals(0, child.getUsage());
        assertEquals(0, parent.getUsage());
    }

    private interface Wait {
        void run() throws InterruptedException;
    }

    private static CompletableFuture<Void> inBackground(Wait wait) {
        return CompletableFuture.runAsync(() -> {
            try {
                wait.run();
            } catch (InterruptedException e) {
                throw new IllegalStateException(e);
            }
        }, task -> new Thread(task).start());
    }

    @Test
    void everyLevelCountsAgainstItsOwnLimit() {
        child.increaseUsage(499);
        assertEquals(99, child.getPercentUsage());
        assertEquals(49, parent.getPercentUsage());
        assertFalse(child.isFull());
        child.increaseUsage(1);
        assertTrue(child.isFull());
        assertTrue(child.isFull(100));
        assertFalse(child.isFull(101));
        assertTrue(child.toString().startsWith("Usage(parent:child) percentUsage=100%, usage=500, limit=500"));
        parent.setLimit(5000); // The child has half of it.
        assertEquals(20, child.getPercentUsage());
        child.setPercentUsageMinDelta(15);
        assertEquals(15, child.getPercentUsage());
        child.setUsage(-10);
        assertEquals(-10, child.getUsage());
        assertEquals(0, child.getPercentUsage());
    }

    /** Otherwise a queue would ask for a callback, get none, and ask again without end. */
    @Test
    void fullMeansTheSameEverywhereWhateverTheStepOfThePercentageIs() {
        child.setPercentUsageMinDelta(3);
        child.increaseUsage(500);
        assertEquals(99, child.getPercentUsage());
        assertFalse(child.isFull());
        assertFalse(child.notifyCallbackWhenNotFull(() -> { }));
        child.increaseUsage(10);
        assertEquals(102, child.getPercentUsage());
        assertTrue(child.isFull());
        assertTrue(child.notifyCallbackWhenNotFull(() -> { }));
    }

    @Test
    void anotherLimiterSetsTheLimit() {
        DefaultUsageCapacity limiter = new DefaultUsageCapacity();
        limiter.setLimit(100);
        child.setLimiter(limiter);
        child.increaseUsage(100);
        assertTrue(child.isFull());
    }

    @Test
    void aLimiterThatWasHandedOutLongAgoStillSetsTheLimit() {
        UsageCapacity limiter = child.getLimiter();
        parent.setLimit(2000);
        child.increaseUsage(99);
        limiter.setLimit(100);
        child.increaseUsage(1);
        assertTrue(child.isFull());
    }

    private static Object field(Class<?> type, Object owner, String name) throws ReflectiveOperationException {
        Field field = type.getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }

    @Test
    void countsAtTheLimitTakeNoLockOnceNobodyWaits() throws Exception {
        parent.increaseUsage(1000);
        assertFalse(parent.waitForSpace(1));
        parent.decreaseUsage(1);
        Lock lock = ((ReadWriteLock) field(Usage.class, parent, "usageLock")).writeLock();
        lock.lock();
        try {
            inBackground(() -> {
                parent.increaseUsage(1);
                assertTrue(parent.isFull());
                parent.decreaseUsage(1);
            }).get(30, TimeUnit.SECONDS);
        } finally {
            lock.unlock();
        }
    }

    @Test
    void aWokenProducerWaitsAgainIfTheMemoryIsFullBeforeItRuns() throws Exception {
        parent.increaseUsage(1000);
        CompletableFuture<Void> wait = inBackground(parent::waitForSpace);
        ReentrantReadWriteLock lock = (ReentrantReadWriteLock) field(Usage.class, parent, "usageLock");
        Condition hasSpace = (Condition) field(Usage.class, parent, "waitForSpaceCondition");
        for (int dips = 0; dips < 2; Thread.yield()) {
            assertFalse(wait.isDone());
            lock.writeLock().lock();
            if (lock.hasWaiters(hasSpace)) {
                parent.decreaseUsage(1);
                parent.increaseUsage(1);
                dips++;
            }
            lock.writeLock().unlock();
        }
        parent.decreaseUsage(1);
        wait.get();
    }

    @Test
    void whoWaitsForTheParentSeesThatTheChildHasFilledMeanwhile() throws Exception {
        for (int start : new int[] {500, 100}) {
            child.increaseUsage(start);
            parent.increaseUsage(1000);
            Thread producer = new Thread(() -> assertDoesNotThrow(() -> child.waitForSpace()));
            producer.start();
            awaitWaiter(parent, producer);
            CountDownLatch called = new CountDownLatch(1);
            assertTrue(child.notifyCallbackWhenNotFull(called::countDown));
            child.decreaseUsage(1);
            child.increaseUsage(501 - start);
            parent.decreaseUsage(1000);
            awaitWaiter(child, producer);
            executor.submit(() -> { }).get();
            assertEquals(1, called.getCount());
            assertEquals(true, field(MemoryUsage.class, child, "hasWaitingProducer"));
            child.decreaseUsage(500);
            producer.join();
            called.await();
        }
    }

    private static void awaitWaiter(MemoryUsage usage, Thread waiter) throws ReflectiveOperationException {
        ReentrantReadWriteLock lock = (ReentrantReadWriteLock) field(Usage.class, usage, "usageLock");
        for (boolean isWaiting = false; !isWaiting; Thread.yield()) {
            assertTrue(waiter.isAlive());
            lock.writeLock().lock();
            isWaiting = lock.hasWaiters((Condition) field(Usage.class, usage, "waitForSpaceCondition"));
            lock.writeLock().unlock();
        }
    }

    @Test
    void aCallbackMayFillTheMemoryAgainInTheThreadThatFreedIt() throws Exception {
        CountDownLatch isOver = new CountDownLatch(1);
        ThreadPoolExecutor busy = new ThreadPoolExecutor(
                1, 1, 0, TimeUnit.SECONDS, new SynchronousQueue<>(), new ThreadPoolExecutor.CallerRunsPolicy());
        busy.execute(() -> {
            try {
                isOver.await();
            } catch (InterruptedException e) {
                throw new IllegalStateException(e);
            }
        });
        child.setExecutor(busy);
        child.increaseUsage(500);
        assertTrue(child.notifyCallbackWhenNotFull(() -> child.increaseUsage(400)));
        child.decreaseUsage(300);
        assertTrue(child.isFull());
        child.decreaseUsage(600);
        inBackground(child::waitForSpace).get();
        isOver.countDown();
        busy.shutdown();
    }

    @Test
    void waitsEndWhenThereIsSpaceOnAllLevels() throws Exception {
        for (int round = 0; round < 200; round++) {
            parent.increaseUsage(1000);
            child.increaseUsage(500);
            List<CompletableFuture<Void>> waits = new ArrayList<>();
            waits.add(inBackground(child::waitForSpace));
            waits.add(inBackground(() -> assertTrue(child.waitForSpace(30_000))));
            waits.add(inBackground(() -> assertTrue(child.waitForSpace(30_000, 100))));
            CountDownLatch called = new CountDownLatch(1);
            assertTrue(child.notifyCallbackWhenNotFull(called::countDown));
            parent.decreaseUsage(1000);
            child.decreaseUsage(500);
            for (CompletableFuture<Void> wait : waits) {
                wait.get();
            }
            called.await();
            assertFalse(child.notifyCallbackWhenNotFull(called::countDown));
        }
    }

    @Test
    void noCallbackIsLostWhileThreadsCrossTheLimit() throws Exception {
        CountDownLatch missing = new CountDownLatch(4 * 10_000);
        List<CompletableFuture<Void>> threads = new ArrayList<>();
        for (int thread = 0; thread < 4; thread++) {
            Random random = new Random(thread);
            threads.add(inBackground(() -> {
                for (int i = 0; i < 10_000; i++) {
                    int bytes = 50 + random.nextInt(400);
                    child.increaseUsage(bytes);
                    if (!child.notifyCallbackWhenNotFull(missing::countDown)) {
                        missing.countDown();
                    }
                    child.decreaseUsage(bytes);
                    if (random.nextInt(100) == 0) {
                        child.waitForSpace();
                    }
                }
            }));
        }
        for (CompletableFuture<Void> thread : threads) {
            thread.get();
        }
        missing.await();
        assertEquals(0, parent.getPercentUsage());
    }

    @Test
    void stopEndsWaitsButNotCounting() throws Exception {
        child.increaseUsage(600);
        assertFalse(child.waitForSpace(1));
        CompletableFuture<Void> wait = inBackground(child::waitForSpace);
        child.stop();
        assertThrows(ExecutionException.class, wait::get);
        child.decreaseUsage(600);
        assertEquals(0, parent.getUsage());
    }

    @Test
    void listenersGetAChainWithoutGapsThatEndsWithTheFinalPercentage() throws Exception {
        child.increaseUsage(250);
        AtomicInteger last = new AtomicInteger(50);
        AtomicInteger gaps = new AtomicInteger();
        child.addUsageListener((usage, from, to) -> gaps.addAndGet(last.getAndSet(to) == from ? 0 : 1));
        List<CompletableFuture<Void>> threads = new ArrayList<>();
        for (int thread = 0; thread < 4; thread++) {
            Random random = new Random(thread);
            threads.add(inBackground(() -> {
                for (int i = 0; i < 5000; i++) {
                    int bytes = random.nextInt(300);
                    child.increaseUsage(bytes);
                    child.decreaseUsage(bytes);
                }
                child.increaseUsage(20);
            }));
        }
        for (CompletableFuture<Void> thread : threads) {
            thread.get();
        }
        executor.submit(() -> { }).get(); // Events are delivered in order.
        assertEquals(330 * 100 / 500, last.get());
        assertEquals(0, gaps.get());
    }
}
