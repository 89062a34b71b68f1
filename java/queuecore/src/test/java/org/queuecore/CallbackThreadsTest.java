package org.queuecore;

import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.queuecore.SeparateJvm.expect;

import java.lang.ref.Reference;
import java.lang.ref.WeakReference;
import java.net.URL;
import java.net.URLClassLoader;
import java.security.AccessControlContext;
import java.security.AccessController;
import java.security.Permission;
import java.security.PrivilegedAction;
import java.security.ProtectionDomain;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Phaser;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledForJreRange;

/**
 * Tests the threads that serve {@code whenBelow} and {@code admitAsync}. These threads are shared process-wide, so each
 * test starts its own JVM.
 */
class CallbackThreadsTest {
    /** Helpers shared by the test programs below, each of which runs in a separate JVM. */
    private static final class Callbacks {
        static final InheritableThreadLocal<String> TENANT = new InheritableThreadLocal<>();

        static UsageTracker fullTracker() {
            UsageTracker tracker = new UsageTracker(100);
            tracker.increase(100);
            return tracker;
        }

        /**
         * Runs {@code callback} from a {@code whenBelow} future, and returns the callback's result once the pool thread
         * is idle again.
         */
        static <T> T run(Supplier<T> callback) {
            UsageTracker tracker = fullTracker();
            CompletableFuture<Thread> thread = new CompletableFuture<>();
            CompletableFuture<T> result = tracker.whenBelow(50).thenApply(none -> {
                thread.complete(Thread.currentThread());
                return callback.get();
            });
            tracker.decrease(100);
            while (Set.of(Thread.State.RUNNABLE, Thread.State.BLOCKED).contains(thread.join().getState())) {
                Thread.yield();
            }
            return result.join();
        }

        static List<Object> context() {
            Thread thread = Thread.currentThread();
            return Arrays.asList(thread.getContextClassLoader(), TENANT.get(), thread.getThreadGroup().getName(), thread.getPriority(),
                    thread.getName(), thread.isDaemon(), thread.isInterrupted(),
                    thread.getUncaughtExceptionHandler() == thread.getThreadGroup());
        }

        static List<Object> cleanContext() {
            return Arrays.asList(UsageTracker.class.getClassLoader(), null, "system", Thread.NORM_PRIORITY, "queuecore-when-below",
                    true, false, true);
        }
    }

    static final class FirstCaller {
        /**
         * Calls {@code whenBelow} as a deployed application would, and returns a weak reference to that application's
         * class loader. The future stays pending, so that the dispatcher thread keeps running.
         */
        @SuppressWarnings("removal") // Up to Java 23, a thread inherits the access control context too.
        private static Reference<ClassLoader> callFromAnApplication() throws InterruptedException {
            ClassLoader loader = new URLClassLoader(new URL[0]);
            ProtectionDomain[] domains = {new ProtectionDomain(null, null, loader, null)};
            AccessControlContext access = new AccessControlContext(domains);
            ThreadGroup group = new ThreadGroup("application");
            group.setMaxPriority(Thread.MIN_PRIORITY);
            Thread caller = new Thread(group, () -> {
                Callbacks.TENANT.set("first");
                AccessController.doPrivileged((PrivilegedAction<?>) () -> Callbacks.fullTracker().whenBelow(50), access);
            });
            caller.setContextClassLoader(loader);
            caller.start();
            caller.join();
            return new WeakReference<>(loader);
        }

        public static void main(String[] arguments) throws InterruptedException {
            Reference<ClassLoader> loader = callFromAnApplication();
            expect(Callbacks.cleanContext(), Callbacks.run(Callbacks::context));
            while (loader.get() != null) {
                System.gc();
            }
        }
    }

    static final class EarlierCallback {
        private static List<Object> readAndChangeContext() {
            List<Object> context = Callbacks.context();
            Thread thread = Thread.currentThread();
            thread.setContextClassLoader(new URLClassLoader(new URL[0]));
            thread.setPriority(Thread.MIN_PRIORITY);
            thread.setName("changed");
            thread.setUncaughtExceptionHandler((failed, e) -> { });
            thread.interrupt();
            return context;
        }

        public static void main(String[] arguments) {
            for (int round = 0; round < 200; round++) {
                expect(Callbacks.cleanContext(), Callbacks.run(EarlierCallback::readAndChangeContext));
            }
        }
    }

    static final class FuturesInTurn {
        /**
         * Returns a new thread's ID. IDs are sequential, so two results show how many threads were created in between.
         */
        @SuppressWarnings("deprecation") // The replacement for getId(), threadId(), requires Java 19.
        private static long nextThreadNumber() {
            return new Thread().getId();
        }

        public static void main(String[] arguments) {
            long before = nextThreadNumber();
            for (int round = 0; round < 100; round++) {
                Callbacks.run(() -> null);
            }
            long started = nextThreadNumber() - before;
            if (started > 20) {
                throw new AssertionError("100 futures have started " + started + " threads");
            }
        }
    }

    static final class BurstAndRest {
        private static long libraryThreads(String prefix) {
            return Thread.getAllStackTraces().keySet().stream().filter(thread -> thread.getName().startsWith(prefix)).count();
        }

        private static void blockAllThreads() throws InterruptedException {
            UsageTracker tracker = Callbacks.fullTracker();
            CountDownLatch running = new CountDownLatch(Notices.MOST_THREADS);
            CompletableFuture<Void> mayReturn = new CompletableFuture<>();
            CompletableFuture<?>[] callbacks = new CompletableFuture<?>[3 * Notices.MOST_THREADS];
            Arrays.setAll(callbacks, index -> tracker.whenBelow(50).thenRun(() -> {
                running.countDown();
                mayReturn.join();
            }));
            tracker.decrease(100);
            running.await();
            expect((long) Notices.MOST_THREADS, libraryThreads("queuecore-when-below"));
            CompletableFuture<Admission> timedOut = new CompletableFuture<>();
            Callbacks.fullTracker().admitAsync(1, 1, MILLISECONDS, Runnable::run, timedOut::complete);
            expect(Admission.Outcome.TIMED_OUT, timedOut.join().outcome());
            mayReturn.complete(null);
            CompletableFuture.allOf(callbacks).join();
        }

        public static void main(String[] arguments) throws InterruptedException {
            blockAllThreads();
            while (libraryThreads("queuecore-") > 0) {
                Thread.sleep(10);
            }
            blockAllThreads();
        }
    }

    /** Each burst finishes only if all of its tasks run at once, and no sleeping thread wakes up by itself. */
    static final class BurstsOfBlockingTasks {
        private static final int THREADS = 8;

        public static void main(String[] arguments) {
            CallbackPool pool = new CallbackPool("bursts", THREADS, DAYS.toNanos(1));
            Random random = new Random(1);
            for (int burst = 0; burst < 2000; burst++) {
                int tasks = 1 + random.nextInt(THREADS);
                Phaser started = new Phaser(tasks + 1);
                for (int task = 0; task < tasks; task++) {
                    pool.execute(started::arriveAndAwaitAdvance);
                }
                expect(1, started.arriveAndAwaitAdvance());
            }
        }
    }

    static final class ImmediateGrants {
        public static void main(String[] arguments) {
            UsageTracker tracker = new UsageTracker(100);
            for (int message = 0; message < 1000; message++) {
                expect(true, tracker.admitAsync(100, 1, DAYS, Runnable::run, Admission::close).isGranted());
            }
            expect(0L, BurstAndRest.libraryThreads("queuecore-"));
        }
    }

    @SuppressWarnings("removal")
    static final class StrictPolicy extends SecurityManager {
        @Override
        public void checkPermission(Permission permission) {
            if (Set.of("modifyThread", "modifyThreadGroup", "setContextClassLoader").contains(permission.getName())) {
                throw new SecurityException(permission.getName());
            }
        }

        public static void main(String[] arguments) {
            UsageTracker.count(); // Start the JDK's cleaner thread before the security manager is installed.
            System.setSecurityManager(new StrictPolicy());
            for (int round = 0; round < 2 * Notices.MOST_THREADS; round++) {
                expect(true, Callbacks.run(() -> Thread.currentThread().isDaemon()));
            }
        }
    }

    @Test
    void theyInheritNothingFromTheFirstCaller() throws Exception {
        SeparateJvm.run(FirstCaller.class);
    }

    @Test
    void aCallbackDoesNotSeeWhatAnEarlierOneDidToItsThread() throws Exception {
        SeparateJvm.run(EarlierCallback.class);
    }

    @Test
    void immediateGrantsStartNoThread() throws Exception {
        SeparateJvm.run(ImmediateGrants.class);
    }

    @Test
    void noTaskWaitsForABlockedOneWhileAThreadSleeps() throws Exception {
        SeparateJvm.run(BurstsOfBlockingTasks.class);
    }

    @Test
    void idleThreadsAreUsedAgain() throws Exception {
        SeparateJvm.run(FuturesInTurn.class);
    }

    @Test
    void theyGrowToTheirLimitEndWhenIdleAndStartAgain() throws Exception {
        SeparateJvm.run(BurstAndRest.class);
    }

    @Test
    @EnabledForJreRange(maxVersion = 17)
    void theyNeedNoPermissionOfASecurityManager() throws Exception {
        SeparateJvm.run(StrictPolicy.class);
    }
}
