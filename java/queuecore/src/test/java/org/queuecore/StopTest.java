package org.queuecore;

import static java.util.concurrent.TimeUnit.DAYS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Each test starts with three levels of trackers, all of them full. */
@Timeout(300)
class StopTest {
    private final ExecutorService threads = Executors.newCachedThreadPool(Threads.FACTORY);
    private final UsageTracker broker = new UsageTracker(100);
    private final UsageTracker tenant = new UsageTracker(100, broker);
    private final UsageTracker queue = new UsageTracker(100, tenant);

    @BeforeEach
    void fill() {
        queue.increase(100);
    }

    @AfterEach
    void shutDown() {
        threads.shutdownNow();
        List.of(queue, tenant, broker).forEach(UsageTracker::close);
    }

    /** Makes the call on another thread, and returns once that thread is waiting for space. */
    private Future<Boolean> blocked(Callable<Boolean> call) throws InterruptedException {
        long before = broker.stats().waiting;
        Future<Boolean> result = threads.submit(call);
        while (broker.stats().waiting == before) {
            assertFalse(result.isDone(), "the call returned without waiting");
            Thread.sleep(1);
        }
        return result;
    }

    private static void assertRefusesWaits(UsageTracker tracker) throws InterruptedException {
        assertTrue(tracker.whenBelow(50).isCancelled(), "whenBelow");
        assertFalse(tracker.reserve(10, 1, DAYS), "reserve");
        assertFalse(tracker.admit(10, 1, DAYS), "admit");
    }

    @Test
    void noThreadStaysBlockedAtAnyLevel() throws Exception {
        List<Future<Boolean>> producers = new ArrayList<>();
        for (UsageTracker level : List.of(broker, tenant, queue)) {
            producers.add(blocked(() -> level.reserve(10, Long.MAX_VALUE, DAYS)));
            producers.add(blocked(() -> level.admit(10, 1, DAYS)));
        }
        broker.stop();
        for (Future<Boolean> producer : producers) {
            assertFalse(producer.get());
        }
        assertEquals(0, broker.stats().waiting);
        assertEquals(100, broker.usage());
    }

    @Test
    void pendingFuturesDoNotResumeProducers() {
        List<Future<Void>> futures = List.of(broker.whenBelow(50), tenant.whenBelow(50), queue.whenBelow(50));
        broker.stop();
        futures.forEach(future -> assertThrows(CancellationException.class, future::get));
    }

    @Test
    void newWaitsFailEvenAtANewChild() throws Exception {
        broker.stop();
        assertRefusesWaits(broker);
        assertRefusesWaits(queue);
        try (UsageTracker late = new UsageTracker(10, tenant)) {
            late.increase(10);
            assertRefusesWaits(late);
        }
    }

    @Test
    void callsThatNeedNotWaitStillSucceed() throws Exception {
        broker.stop();
        assertRefusesWaits(queue);
        queue.decrease(100);
        queue.increase(1);
        assertTrue(queue.tryReserve(2));
        assertTrue(queue.tryAdmit(4));
        assertTrue(queue.reserve(8, 1, DAYS));
        assertTrue(queue.admit(16, 1, DAYS));
        assertEquals(31, broker.usage());
    }

    @Test
    void noProducerResumesDuringShutdownEvenBelowThePercentage() throws Exception {
        queue.decrease(100);
        broker.stop();
        assertTrue(queue.whenBelow(50).isCancelled());
        broker.start();
        queue.whenBelow(50).get(0, DAYS);
    }

    @Test
    void aRestartedTrackerBelowThePercentageReturnsCompletedFuturesUnderContention() throws Exception {
        queue.decrease(100);
        broker.stop();
        broker.start();
        Runnable producer = () -> {
            for (int call = 0; call < 300_000; call++) {
                Future<Void> below = queue.whenBelow(50);
                assertTrue(below.isDone(), "whenBelow returned a pending future below its percentage");
                assertFalse(below.isCancelled());
            }
        };
        Future<?> other = threads.submit(producer);
        producer.run();
        other.get();
    }

    @Test
    void theSweepDoesNotResumeARefusedProducer() throws Exception {
        queue.decrease(100);
        broker.stop();
        Future<Void> sweeper = threads.submit(() -> sweepUntilCompleted(20));
        do {
            assertTrue(queue.whenBelow(50).isCancelled(), "whenBelow on a stopped tracker was not cancelled");
        } while (!sweeper.isDone() && !Thread.currentThread().isInterrupted());
        sweeper.get();
    }

    /**
     * Imitates the sweep in {@link Notices} by running due notifications until {@code count} of them have completed
     * normally. The real sweep runs only once per second and hands each notification to a pool, so it rarely runs one
     * while {@code whenBelow} is still in progress.
     */
    private static Void sweepUntilCompleted(int count) throws ReflectiveOperationException, InterruptedException {
        Field pending = Notices.class.getDeclaredField("PENDING");
        pending.setAccessible(true);
        for (int completed = 0; completed < count;) {
            Thread.sleep(1); // On a single core, this thread preempts the caller of whenBelow when it wakes up.
            for (Object entry : (Iterable<?>) pending.get(null)) {
                Notice notification = (Notice) entry;
                if (notification.isDue() && !notification.future.isDone()) {
                    notification.run();
                    completed += notification.future.isCancelled() ? 0 : 1;
                }
            }
        }
        return null;
    }

    @Test
    void parentsAndSiblingsKeepWaiting() throws Exception {
        try (UsageTracker sibling = new UsageTracker(0, tenant)) {
            Future<Boolean> atQueue = blocked(() -> queue.reserve(10, 1, DAYS));
            Future<Boolean> atSibling = blocked(() -> sibling.reserve(10, 1, DAYS));
            Future<Void> atParent = tenant.whenBelow(50);
            queue.stop();
            queue.decrease(100);
            assertFalse(atQueue.get());
            assertTrue(atSibling.get());
            atParent.get();
        }
    }

    @Test
    void startPermitsNewWaitsWithoutRevivingOldOnes() throws Exception {
        Future<Boolean> oldProducer = blocked(() -> queue.reserve(10, 1, DAYS));
        Future<Void> oldFuture = queue.whenBelow(50);
        broker.stop();
        broker.stop();
        broker.start();
        assertFalse(oldProducer.get());
        Future<Boolean> newProducer = blocked(() -> queue.reserve(20, 1, DAYS));
        Future<Void> newFuture = queue.whenBelow(50);
        queue.decrease(100);
        assertThrows(CancellationException.class, oldFuture::get);
        assertTrue(newProducer.get());
        newFuture.get();
        assertEquals(20, broker.usage());
    }

    @Test
    void startDoesNotUndoTheStopOfAnotherLevel() throws Exception {
        tenant.stop();
        broker.start();
        queue.start();
        assertRefusesWaits(queue);
    }

    @Test
    void closingTheRootLeavesNoProducerBlockedAtItsDescendants() throws Exception {
        Future<Boolean> admitted = blocked(() -> queue.admit(10, 1, DAYS));
        Future<Boolean> reserved = blocked(() -> tenant.reserve(10, 1, DAYS));
        Future<Void> below = queue.whenBelow(50);
        broker.close();
        assertEquals(0, broker.stats().waiting);
        assertFalse(admitted.get());
        assertFalse(reserved.get());
        assertThrows(CancellationException.class, below::get);
        assertRefusesWaits(queue);
    }

    @Test
    void noProducerResumesBelowAClosedRoot() {
        queue.decrease(100);
        broker.close();
        assertTrue(queue.whenBelow(50).isCancelled());
    }

    @Test
    void startDoesNotLetProducersBlockBelowAClosedTracker() throws Exception {
        for (int round = 0; round < 1000; round++) {
            UsageTracker parent = new UsageTracker(0, broker);
            try (UsageTracker child = new UsageTracker(1, parent)) {
                child.increase(1);
                race(round, parent::close, parent::start);
                assertRefusesWaits(child);
                parent.start();
                assertRefusesWaits(child);
            }
        }
    }

    @Test
    void stoppingFromACallbackDoesNotDeadlock() throws Exception {
        Future<Boolean> producer = blocked(() -> queue.reserve(90, 1, DAYS));
        Future<Void> afterCancellation = queue.whenBelow(10).handle((result, cancellation) -> {
            broker.stop();
            return null;
        });
        Future<Void> afterCompletion = queue.whenBelow(90).thenRun(broker::stop);
        queue.decrease(20);
        afterCompletion.get();
        afterCancellation.get();
        assertFalse(producer.get());
    }

    private interface Action {
        void run() throws Exception;
    }

    /** Runs the actions concurrently, and waits for all of them. */
    private void race(int seed, Action... actions) throws Exception {
        CyclicBarrier barrier = new CyclicBarrier(actions.length);
        List<Callable<Void>> calls = new ArrayList<>();
        for (Action action : actions) {
            calls.add(() -> {
                barrier.await();
                action.run();
                return null;
            });
        }
        Collections.shuffle(calls, new Random(seed));
        for (Future<Void> result : threads.invokeAll(calls)) {
            result.get();
        }
    }

    @Test
    void aWaitThatRacesWithStopIsNotMissed() throws Exception {
        for (int round = 0; round < 1000; round++) {
            race(round, broker::stop,
                    () -> assertFalse(queue.reserve(10, 1, DAYS)),
                    () -> assertFalse(queue.admit(10, 1, DAYS)),
                    () -> assertThrows(CancellationException.class, queue.whenBelow(50)::get));
            broker.start();
        }
    }

    @Test
    void racesWithStartAndCloseLeakNoWaitsOrBytes() throws Exception {
        for (int round = 0; round < 500; round++) {
            UsageTracker parent = new UsageTracker(0, broker);
            try (UsageTracker child = new UsageTracker(0, parent)) {
                Future<Boolean> producer = blocked(() -> child.reserve(10, 1, DAYS));
                Future<Boolean> tooLarge = blocked(() -> child.reserve(50, 1, DAYS));
                race(round, parent::stop, parent::start, parent::close, () -> queue.decrease(10));
                assertFalse(tooLarge.get());
                assertEquals(producer.get() ? 100 : 90, broker.usage());
                assertEquals(0, broker.stats().waiting);
            }
            queue.increase(10);
        }
    }
}
