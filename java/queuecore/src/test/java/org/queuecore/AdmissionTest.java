package org.queuecore;

import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.MICROSECONDS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.queuecore.Admission.Outcome.CANCELLED;
import static org.queuecore.Admission.Outcome.GRANTED;
import static org.queuecore.Admission.Outcome.PENDING;
import static org.queuecore.Admission.Outcome.REJECTED;
import static org.queuecore.Admission.Outcome.STOPPED;
import static org.queuecore.Admission.Outcome.TIMED_OUT;

import java.lang.ref.Reference;
import java.lang.ref.WeakReference;
import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.queuecore.Admission.Outcome;

/** In most of these tests, the test's own thread is the event loop, and runs the submitted callbacks one by one. */
@Timeout(120)
class AdmissionTest {
    private static final Executor SHUT_DOWN = task -> {
        throw new RejectedExecutionException();
    };

    private final UsageTracker broker = new UsageTracker(100);
    private final UsageTracker queue = new UsageTracker(1000, broker);
    private final BlockingQueue<Runnable> loop = new LinkedBlockingQueue<>();
    private final BlockingQueue<Admission> completed = new LinkedBlockingQueue<>();

    private Admission admit(long bytes) {
        return queue.admitAsync(bytes, 1, DAYS, loop::add, completed::add);
    }

    /** Waits for the next callback, runs it, and checks its argument. */
    private void assertCompletes(Admission admission, Outcome outcome) throws InterruptedException {
        loop.take().run();
        assertSame(admission, completed.poll());
        assertEquals(outcome, admission.outcome());
    }

    @Test
    void closingAGrantTwiceDoesNotRaiseTheLimit() throws Exception {
        broker.increase(5);
        Admission admission = admit(500);
        assertEquals(PENDING, admission.outcome());
        assertCompletes(admission, GRANTED);
        assertEquals(505, broker.usage());
        admission.close();
        admission.close();
        assertEquals(5, broker.usage());
    }

    @Test
    void aFullParentPausesTheProducersOfAnEmptyQueue() throws Exception {
        broker.increase(100);
        Admission first = admit(100);
        Admission second = admit(10);
        assertEquals(2, broker.stats().waiting);
        broker.decrease(100);
        assertCompletes(first, GRANTED);
        assertEquals(100, broker.usage());
        first.close();
        assertCompletes(second, GRANTED);
    }

    @Test
    void aDeletedQueueLeavesNoProducerPaused() throws Exception {
        broker.increase(100);
        Admission waiting = admit(10);
        queue.close();
        assertCompletes(waiting, STOPPED);
        assertCompletes(admit(10), STOPPED);
        assertEquals(100, broker.usage());
    }

    @Test
    void aStoppedOrClosedAncestorLeavesNoProducerPaused() throws Exception {
        broker.increase(100);
        for (Runnable shutDown : List.<Runnable>of(broker::stop, broker::close)) {
            Admission waiting = admit(10);
            shutDown.run();
            assertCompletes(waiting, STOPPED);
            assertCompletes(admit(10), STOPPED);
            broker.start();
        }
    }

    @Test
    void aGrantInFlightDoesNotPutAMessageIntoADeletedQueue() throws Exception {
        Admission delivered = admit(20);
        assertCompletes(delivered, GRANTED);
        Admission inFlight = admit(10);
        queue.close();
        assertCompletes(inFlight, STOPPED);
        delivered.close();
        assertEquals(0, broker.usage());
    }

    @Test
    void aTimeoutIsNotHeldUpByAnEarlierRequestAndLeavesNothingQueued() throws Exception {
        broker.increase(100);
        assertCompletes(queue.admitAsync(10, -1, DAYS, loop::add, completed::add), TIMED_OUT);
        Admission patient = queue.admitAsync(10, Long.MAX_VALUE, DAYS, loop::add, completed::add);
        for (long timeout : new long[] {Long.MIN_VALUE, 0, 5}) {
            assertCompletes(queue.admitAsync(10, timeout, MILLISECONDS, loop::add, completed::add), TIMED_OUT);
        }
        assertEquals(1, broker.stats().waiting);
        broker.decrease(100);
        assertCompletes(patient, GRANTED);
        assertEquals(10, broker.usage());
    }

    @Test
    void aDisconnectLeavesNoRequestBehind() throws Exception {
        broker.increase(100);
        Admission admission = admit(10);
        assertTrue(admission.cancel());
        assertFalse(admission.cancel());
        assertEquals(0, broker.stats().waiting);
        assertCompletes(admission, CANCELLED);
    }

    @Test
    void aDisconnectAfterTheGrantDoesNotLeakItsBytes() throws Exception {
        broker.increase(100);
        Admission admission = admit(10);
        broker.decrease(100);
        Runnable callback = loop.take();
        assertEquals(10, broker.usage());
        assertTrue(admission.cancel());
        assertEquals(0, broker.usage());
        loop.add(callback);
        assertCompletes(admission, CANCELLED);
        assertEquals(0, broker.usage());
    }

    @Test
    void aLateCancelDoesNotReleaseAQueuedMessage() throws Exception {
        Admission admission = admit(10);
        assertCompletes(admission, GRANTED);
        assertFalse(admission.cancel());
        assertEquals(10, broker.usage());
    }

    @Test
    void aCallbackThatThrowsDoesNotLeakItsBytes() throws Exception {
        RuntimeException failure = new RejectedExecutionException("thrown by the callback, not by its executor");
        Consumer<Admission> throwing = admission -> {
            throw failure;
        };
        queue.admitAsync(10, 1, DAYS, loop::add, throwing);
        assertSame(failure, assertThrows(RuntimeException.class, loop.take()::run));
        assertEquals(0, broker.usage());

        List<Throwable> reported = new ArrayList<>();
        Thread.currentThread().setUncaughtExceptionHandler((thread, e) -> reported.add(e));
        queue.admitAsync(10, 1, DAYS, Runnable::run, throwing);
        queue.admitAsync(10, 1, DAYS, SHUT_DOWN, throwing);
        assertEquals(List.of(failure, failure), reported);
        assertEquals(0, broker.usage());
    }

    @Test
    void anExecutorThatHasShutDownLosesNeitherBytesNorCallbacks() throws Exception {
        queue.admitAsync(10, 1, DAYS, SHUT_DOWN, completed::add);
        assertEquals(REJECTED, completed.remove().outcome());
        broker.increase(100);
        queue.admitAsync(10, 1, DAYS, SHUT_DOWN, completed::add);
        broker.decrease(100);
        assertEquals(REJECTED, completed.take().outcome());
        assertEquals(0, broker.usage());
    }

    @Test
    void anExecutorThatThrowsAfterQueueingDoesNotRunTheCallbackTwice() throws Exception {
        queue.admitAsync(10, 1, DAYS, task -> {
            loop.add(task);
            throw new RejectedExecutionException();
        }, completed::add);
        loop.take().run();
        assertEquals(1, completed.size());
    }

    @Test
    void aDiscardedCallbackDoesNotLeakBytesPastClose() {
        admit(10).close();
        assertEquals(0, broker.usage());
    }

    @Test
    void invalidArgumentsCountNothing() {
        assertThrows(IllegalArgumentException.class, () -> admit(-1));
        assertThrows(IllegalArgumentException.class, () -> admit(UsageTracker.MAX_BYTES + 1));
        assertThrows(NullPointerException.class, () -> queue.admitAsync(1, 1, null, loop::add, completed::add));
        assertThrows(NullPointerException.class, () -> queue.admitAsync(1, 1, DAYS, null, completed::add));
        assertThrows(NullPointerException.class, () -> queue.admitAsync(1, 1, DAYS, loop::add, null));
        assertEquals(0, broker.usage());
        assertNull(loop.poll());
    }

    @Test
    void anImmediateGrantDoesNotOvertakeOneThatIsBeingHandedOver() throws Exception {
        CompletableFuture<Void> isSubmitting = new CompletableFuture<>();
        CompletableFuture<Void> maySubmit = new CompletableFuture<>();
        broker.increase(100);
        Admission first = queue.admitAsync(10, 1, DAYS, task -> {
            isSubmitting.complete(null);
            maySubmit.join();
            loop.add(task);
        }, completed::add);
        broker.decrease(100);
        isSubmitting.get();
        Admission second = admit(10);
        assertEquals(20, broker.usage());

        // The blocked executor must not hold up other trackers.
        broker.increase(100);
        broker.admitAsync(1, 1, MILLISECONDS, Runnable::run, completed::add);
        assertEquals(TIMED_OUT, completed.take().outcome());

        maySubmit.complete(null);
        assertCompletes(first, GRANTED);
        assertCompletes(second, GRANTED);
    }

    @Test
    void anEmptyMessageDoesNotOvertakeAWaitingOne() throws Exception {
        broker.increase(100);
        Admission first = admit(10);
        Admission empty = admit(0);
        broker.decrease(100);
        assertCompletes(first, GRANTED);
        assertCompletes(empty, GRANTED);
    }

    /** Imitates the moment in which the native tracker moves a request between levels, and has queued it at neither. */
    @Test
    void aRequestThatOvertookAnotherInTheNativeTrackerDoesNotDeadlockWithIt() throws Exception {
        broker.increase(100);
        Admission first = admit(10);
        Field field = Admission.class.getDeclaredField("request");
        field.setAccessible(true);
        AdmissionRequest request = (AdmissionRequest) field.get(first);
        queue.cancelRequest(request.ticket);
        broker.decrease(100);
        Admission second = admit(100);
        if (queue.requestAdmission(request) == Request.GRANTED) {
            request.end(true); // A sweep has come in between, so the repeated request was granted at once.
        }
        assertCompletes(first, GRANTED);
        assertCompletes(second, GRANTED);
        assertEquals(110, broker.usage());
        second.close();
        assertEquals(10, broker.usage());
    }

    private Reference<Object> admitForAConnection(List<Admission> admissions, long timeoutMillis) {
        Object connection = new Object();
        admissions.add(queue.admitAsync(1, timeoutMillis, MILLISECONDS, task -> {
            connection.hashCode();
            task.run();
        }, admission -> connection.hashCode()));
        return new WeakReference<>(connection);
    }

    private static void awaitCollection(Reference<?> reference) throws InterruptedException {
        while (reference.get() != null) {
            System.gc();
            Thread.sleep(1);
        }
    }

    @Test
    void finishedAdmissionsDoNotKeepTheirConnectionsInMemory() throws Exception {
        List<Admission> admissions = new ArrayList<>();
        Reference<Object> granted = admitForAConnection(admissions, DAYS.toMillis(1));
        broker.increase(100);
        Reference<Object> cancelled = admitForAConnection(admissions, DAYS.toMillis(1));
        Reference<Object> timedOut = admitForAConnection(admissions, 1);
        admissions.get(1).cancel();
        for (Reference<Object> connection : List.of(granted, cancelled, timedOut)) {
            awaitCollection(connection);
        }
        assertEquals(List.of(GRANTED, CANCELLED, TIMED_OUT), admissions.stream().map(Admission::outcome).toList());
        // The timer of the cancelled admission would otherwise hold it for a day.
        awaitCollection(new WeakReference<>(admissions.remove(1)));
    }

    @Test
    void racingOutcomesRunEachCallbackOnceInOrderAndLeakNothing() throws Exception {
        Set<Outcome> seen = EnumSet.noneOf(Outcome.class);
        // The outcomes depend on the scheduler, so continue until each has occurred.
        for (int seed = 0; seed < 40 || seen.size() < 5; seed++) {
            new Race(seed).run(seen);
        }
    }

    /** Several producers share two queues, while they cancel, close, stop and delete at random. */
    private static final class Race {
        private static final int MESSAGES = 300;

        private final int seed;
        private final UsageTracker broker = new UsageTracker(300);
        private final UsageTracker tenant = new UsageTracker(250, broker);
        private final List<UsageTracker> queues = List.of(new UsageTracker(200, tenant), new UsageTracker(0, tenant));
        private final ExecutorService eventLoop = Executors.newSingleThreadExecutor(Threads.FACTORY);
        private final Map<Admission, Integer> callbacks = new ConcurrentHashMap<>();
        private final BlockingQueue<Admission> messages = new LinkedBlockingQueue<>();
        private final BlockingQueue<String> violations = new LinkedBlockingQueue<>();
        private final Semaphore finished = new Semaphore(0);
        private final AtomicInteger calls = new AtomicInteger();

        Race(int seed) {
            this.seed = seed;
        }

        void run(Set<Outcome> seen) throws Exception {
            UsageTrackerTest.inParallel(this::produce);
            // Without a consumer, the remaining requests would wait for a day.
            while (!finished.tryAcquire(calls.get(), 1, MILLISECONDS)) {
                consume(Integer.MAX_VALUE);
            }
            consume(Integer.MAX_VALUE);
            eventLoop.shutdown();
            eventLoop.awaitTermination(1, DAYS);
            assertEquals(List.of(), List.copyOf(violations), "seed " + seed);
            assertEquals(calls.get(), callbacks.size(), "seed " + seed);
            assertEquals(Set.of(1), Set.copyOf(callbacks.values()), "seed " + seed);
            assertEquals(0, broker.stats().waiting, "seed " + seed);
            assertEquals(0, broker.usage(), "seed " + seed);
            callbacks.keySet().forEach(admission -> seen.add(admission.outcome()));
        }

        private void consume(int most) {
            List<Admission> batch = new ArrayList<>();
            messages.drainTo(batch, most);
            batch.forEach(Admission::close);
        }

        private void produce(int thread) {
            Random random = new Random(seed * 100L + thread);
            UsageTracker queue = queues.get(thread % queues.size());
            List<Admission> own = new ArrayList<>();
            AtomicInteger lastGranted = new AtomicInteger(-1);
            for (int message = 0; message < MESSAGES; message++) {
                int number = message;
                long timeout = random.nextInt(3) == 0 ? random.nextInt(500) : DAYS.toMicros(1);
                calls.incrementAndGet();
                Executor executor = random.nextInt(50) == 0 ? SHUT_DOWN : eventLoop;
                own.add(queue.admitAsync(random.nextInt(60), timeout, MICROSECONDS, executor, admission -> {
                    callbacks.merge(admission, 1, Integer::sum);
                    if (admission.isGranted()) {
                        if (lastGranted.getAndSet(number) > number) {
                            violations.add("message " + number + " was overtaken");
                        }
                        messages.add(admission);
                    }
                    finished.release();
                }));
                disturb(random, queue, own.get(Math.max(0, message - random.nextInt(10))));
            }
        }

        private void disturb(Random random, UsageTracker queue, Admission recent) {
            int action = random.nextInt(2000);
            if (action == 0 && seed % 2 == 1) {
                (random.nextBoolean() ? queue : tenant).close();
            } else if (action < 5) {
                broker.stop();
                broker.start();
            } else if (action < 300) {
                if (recent.cancel() && recent.outcome() != CANCELLED) {
                    violations.add("a successful cancel has left " + recent);
                }
            } else if (action < 600) {
                recent.close();
            } else {
                consume(3);
                Thread.yield();
            }
        }
    }
}
