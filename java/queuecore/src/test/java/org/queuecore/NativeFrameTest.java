package org.queuecore;

import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.MINUTES;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.queuecore.SeparateJvm.expect;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledForJreRange;

/**
 * Checks that Java code called from native code never waits for a monitor that a virtual thread can hold. Such a wait
 * could deadlock all carrier threads (see {@link Native}).
 */
class NativeFrameTest {
    /**
     * Makes and completes requests on more virtual threads than there are carriers. The deadlock depends on a race, so
     * a regression may not show in every run.
     */
    static final class Crowd {
        private static Void work(UsageTracker shared) throws InterruptedException {
            UsageTracker own = new UsageTracker(100);
            for (int round = 0; round < 20_000; round++) {
                own.increase(100);
                CompletableFuture<Void> below = own.whenBelow(50);
                Admission admission = own.admitAsync(1, 1, DAYS, Runnable::run, Admission::close);
                Thread.yield();
                own.decrease(100);
                admission.close();
                below.cancel(false);
                if (round % 100 == 0) {
                    try (UsageTracker child = new UsageTracker(0, shared)) {
                        expect(true, child.reserve(60, 1, DAYS));
                        Thread.yield();
                    }
                }
            }
            return null;
        }

        public static void main(String[] arguments) throws Exception {
            UsageTracker shared = new UsageTracker(100);
            ExecutorService threads = Executors.newCachedThreadPool(Threads.virtual());
            List<Future<Void>> results = new ArrayList<>();
            for (int thread = 0; thread < 12; thread++) {
                results.add(threads.submit(() -> work(shared)));
            }
            for (Future<Void> result : results) {
                result.get();
            }
            expect(0L, shared.usage());
        }
    }

    /**
     * Checks that loading the library cannot deadlock virtual threads that share a single carrier. One thread tries to
     * yield in the middle of loading, while another creates the first tracker.
     */
    static final class Loading {
        public static void main(String[] arguments) throws Exception {
            FutureTask<UsageTracker> tracker = new FutureTask<>(() -> new UsageTracker(100));
            Thread other = Threads.virtual().newThread(tracker);
            Properties yielding = new Properties(System.getProperties()) {
                private static final long serialVersionUID = 1;

                @Override
                public String getProperty(String key) {
                    if (key.equals("queuecore.library") && other.getState() == Thread.State.NEW) {
                        other.start();
                        Thread.yield();
                    }
                    return super.getProperty(key);
                }
            };
            System.setProperties(yielding);
            Threads.virtual().newThread(NativeLibrary::load).start();
            expect(100L, tracker.get().limit());
        }
    }

    /**
     * Returns the objects that these classes could lock: the classes themselves, and the values of their static fields.
     */
    private static List<Object> monitorsOf(Class<?>... types) throws IllegalAccessException {
        List<Object> monitors = new ArrayList<>(List.of(types));
        for (Class<?> type : types) {
            for (Field field : type.getDeclaredFields()) {
                if (Modifier.isStatic(field.getModifiers()) && !field.getType().isPrimitive()) {
                    field.setAccessible(true);
                    monitors.add(field.get(null));
                }
            }
        }
        // Leave out Thread objects, because the JVM itself locks them.
        monitors.removeIf(monitor -> monitor == null || monitor instanceof Thread);
        return monitors;
    }

    private static <T> T callHolding(List<Object> monitors, Callable<T> action) throws Exception {
        if (monitors.isEmpty()) {
            return action.call();
        }
        synchronized (monitors.get(0)) {
            return callHolding(monitors.subList(1, monitors.size()), action);
        }
    }

    @Test
    void aDecreaseEndsRequestsWithoutAMonitor() throws Exception {
        UsageTracker tracker = new UsageTracker(100);
        tracker.increase(100);
        Future<Void> below = tracker.whenBelow(50);
        FutureTask<Boolean> reserved = new FutureTask<>(() -> tracker.reserve(10, 1, DAYS));
        Threads.FACTORY.newThread(reserved).start();
        while (tracker.stats().waiting == 0) {
            Thread.yield();
        }
        CompletableFuture<Admission> admitted = new CompletableFuture<>();
        tracker.admitAsync(10, 1, DAYS, Runnable::run, admitted::complete);
        FutureTask<Boolean> decrease = new FutureTask<>(() -> tracker.decrease(100));
        List<Object> monitors = monitorsOf(Request.class, Waiter.class, Notice.class, Notices.class, AdmissionLine.class);
        monitors.add(tracker.admissions);
        callHolding(monitors, () -> {
            Threads.FACTORY.newThread(decrease).start();
            return decrease.get(2, MINUTES);
        });
        below.get(2, MINUTES);
        assertTrue(reserved.get(2, MINUTES));
        assertTrue(admitted.get(2, MINUTES).isGranted());
    }

    @Test
    @EnabledForJreRange(minVersion = 21)
    void requestsDoNotFreezeVirtualThreads() throws Exception {
        SeparateJvm.run(Crowd.class, "-Djdk.virtualThreadScheduler.parallelism=2");
    }

    @Test
    @EnabledForJreRange(minVersion = 21)
    void loadingTheLibraryDoesNotFreezeVirtualThreads() throws Exception {
        SeparateJvm.run(Loading.class, "-Djdk.virtualThreadScheduler.parallelism=1");
    }
}
