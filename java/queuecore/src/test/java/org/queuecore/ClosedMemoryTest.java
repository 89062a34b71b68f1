package org.queuecore;

import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.queuecore.SeparateJvm.expect;

import java.lang.ref.Reference;
import java.lang.ref.WeakReference;
import java.net.URL;
import java.net.URLClassLoader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Checks that closed trackers release their native memory and their class loader, and stay safe to use afterwards. */
class ClosedMemoryTest {
    /** An application that bundles the jar, and closes the trackers in its static fields when it stops. */
    public static final class Application implements Runnable {
        private static final UsageTracker BROKER = new UsageTracker(100);
        private static final UsageTracker QUEUE = busy(new UsageTracker(100, BROKER));

        @Override
        public void run() {
            QUEUE.increase(100);
            QUEUE.whenBelow(50);
            QUEUE.admitAsync(1, 1, DAYS, Runnable::run, Admission::close);
            BROKER.close();
            QUEUE.close();
        }
    }

    static final class Redeployment {
        private static Reference<ClassLoader> deploy() throws Exception {
            URL[] path = {UsageTracker.class.getProtectionDomain().getCodeSource().getLocation(),
                Application.class.getProtectionDomain().getCodeSource().getLocation()};
            try (URLClassLoader loader = new URLClassLoader(path, ClassLoader.getPlatformClassLoader())) {
                ((Runnable) loader.loadClass(Application.class.getName()).getConstructor().newInstance()).run();
                return new WeakReference<>(loader);
            }
        }

        public static void main(String[] arguments) throws Exception {
            Reference<ClassLoader> loader = deploy();
            while (loader.get() != null) {
                System.gc();
                Thread.sleep(10);
            }
        }
    }

    /** Makes so many calls that only the collector can free the tracker. */
    private static UsageTracker busy(UsageTracker tracker) {
        for (int call = 0; call < 1100; call++) {
            tracker.isFull();
        }
        return tracker;
    }

    /** Runs without a collector, and uses every call, because one that forgot its hold would keep the memory. */
    static final class TemporaryQueues {
        public static void main(String[] arguments) throws InterruptedException {
            UsageTracker broker = new UsageTracker(0);
            for (int round = 0; round < 100; round++) {
                UsageTracker tenant = new UsageTracker(100, broker);
                UsageTracker queue = new UsageTracker(100, tenant);
                queue.whenBelow(50);
                queue.increase(100);
                queue.setLimit(100);
                queue.setPercentStep(1);
                queue.whenBelow(50).cancel(false);
                expect(false, queue.admit(1, 0, DAYS) || queue.reserve(1, 1, NANOSECONDS));
                queue.admitAsync(1, 1, DAYS, Runnable::run, Admission::close).cancel();
                OldMessages.useAndQuery(tenant);
                OldMessages.useAndQuery(queue);
            }
            while (UsageTracker.count() > 1) {
                Thread.sleep(1); // The dispatcher thread may be in the middle of a call.
            }
        }
    }

    /** Closes busy trackers until the collector runs. Each holds about 1 KiB of native memory until then. */
    static final class BusyQueues {
        public static void main(String[] arguments) {
            UsageTracker broker = new UsageTracker(0);
            System.gc();
            Reference<Object> untilCollection = new WeakReference<>(new Object());
            int closed = 0;
            for (; untilCollection.get() != null; closed++) {
                busy(new UsageTracker(100, broker)).close();
            }
            if (closed > 8192) {
                throw new AssertionError(closed + " closed trackers have piled up beside a young generation of 16 MiB");
            }
        }
    }

    /** Runs in a separate JVM, where {@link UsageTracker#count} shows that the native tracker has been freed. */
    static final class OldMessages {
        private static List<Object> useAndQuery(UsageTracker tracker) throws InterruptedException {
            tracker.stop();
            tracker.start();
            tracker.watchPercent(true);
            tracker.setPercentStep(5);
            tracker.setStallTimeout(Duration.ofSeconds(1));
            tracker.close();
            return List.of(tracker.increase(70), tracker.decrease(30), tracker.tryAdmit(1), tracker.reserve(1, 1, DAYS),
                    tracker.whenBelow(50).isCancelled(), tracker.usage(), tracker.percent(), tracker.isBelow(0),
                    tracker.isBelow(1), tracker.isFull(), tracker.limit(), tracker.stats().toString());
        }

        public static void main(String[] arguments) throws InterruptedException {
            UsageTracker broker = new UsageTracker(1000);
            UsageTracker queue = busy(new UsageTracker(100, broker));
            queue.increase(100);
            expect(false, queue.tryAdmit(1));
            broker.increase(1000);
            queue.close();
            List<Object> answers = List.of(false, false, false, false, true, 0L, 0, false, true, true, 100L,
                    new UsageStats(0, 100, 0, 0, 0, 0, 0, 0, 1, 0).toString());
            expect(answers, useAndQuery(queue));
            while (UsageTracker.count() > 1) {
                System.gc();
            }
            expect(answers, useAndQuery(queue));
            queue.setLimit(200);
            expect(200L, queue.limit());
            broker.decrease(1000);
            expect(false, queue.isFull());
            expect(0L, broker.usage());
        }
    }

    @Test
    void closedTrackersInStaticFieldsDoNotLeakTheClassLoader() throws Exception {
        SeparateJvm.run(Redeployment.class);
    }

    @Test
    void temporaryQueuesAreFreedWithoutACollection() throws Exception {
        SeparateJvm.run(TemporaryQueues.class, "-XX:+UnlockExperimentalVMOptions", "-XX:+UseEpsilonGC", "-Xmx256m");
    }

    @Test
    void busyTrackersDoNotPileUpBetweenCollections() throws Exception {
        SeparateJvm.run(BusyQueues.class, "-Xmx64m", "-Xmn16m", "-XX:+UseSerialGC");
    }

    @Test
    void aClosedTrackerThatIsStillReferencedIsFreedWithoutChangingItsAnswers() throws Exception {
        SeparateJvm.run(OldMessages.class);
    }

    @Test
    void aCollectionDoesNotStopAClosedParentFromCountingForItsChildren() {
        UsageTracker tenant = new UsageTracker(100);
        UsageTracker queue = new UsageTracker(0, tenant);
        tenant.increase(30);
        tenant.close();
        System.gc();
        queue.increase(50);
        tenant.decrease(10);
        assertEquals(70, tenant.usage());
        assertEquals(70, tenant.percent());
        queue.close();
        assertEquals(0, tenant.usage());
    }

    @Test
    void callsThatRaceWithCloseAndCollectionNeverTouchFreedMemory() throws Exception {
        UsageTracker broker = new UsageTracker(0);
        for (int round = 0; round < 20; round++) {
            List<UsageTracker> queues = new ArrayList<>();
            for (int queue = 0; queue < 100; queue++) {
                UsageTracker tracker = new UsageTracker(1000, broker);
                queues.add(queue % 2 == 0 ? busy(tracker) : tracker);
            }
            UsageTrackerTest.inParallel(thread -> {
                if (thread == 0) {
                    queues.forEach(UsageTracker::close);
                    System.gc();
                    return;
                }
                for (int call = 0; call < 20_000; call++) {
                    UsageTracker queue = queues.get(call % queues.size());
                    queue.increase(10);
                    queue.isBelow(queue.percent() + 1);
                    queue.stats();
                    queue.decrease(10);
                }
            });
            assertEquals(0, broker.usage(), "round " + round);
        }
    }
}
