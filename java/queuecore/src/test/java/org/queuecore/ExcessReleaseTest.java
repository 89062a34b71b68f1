package org.queuecore;

import static java.util.concurrent.TimeUnit.DAYS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;

/** Checks that releasing too many bytes is reported and does not raise a limit, and that correct programs are left alone. */
class ExcessReleaseTest {
    private final UsageTracker broker = new UsageTracker(1000);

    @Test
    void aSecondReleaseDoesNotFreeTheBytesOfOtherQueues() {
        UsageTracker faulty = new UsageTracker(0, broker);
        broker.increase(990);
        faulty.increase(10);
        faulty.decrease(10);
        assertThrows(IllegalStateException.class, () -> faulty.decrease(10));
        assertThrows(IllegalStateException.class, () -> faulty.increase(-10));
        assertEquals(0, faulty.usage());
        assertEquals(990, broker.usage());
        assertEquals(2, broker.stats().excessReleases);
        assertFalse(faulty.tryReserve(11));
    }

    @Test
    void closingAnAdmissionWhoseBytesWereReleasedDoesNotThrow() {
        Admission admission = broker.admitAsync(10, 1, DAYS, Runnable::run, granted -> broker.decrease(10));
        admission.close();
        assertEquals(0, broker.usage());
        assertEquals(1, broker.stats().excessReleases);
    }

    @Test
    void aDeletedQueueDoesNotLeaveItsParentUnchecked() {
        UsageTracker queue = new UsageTracker(0, broker);
        queue.increase(10);
        queue.close();
        assertThrows(IllegalStateException.class, () -> broker.decrease(10));
        assertEquals(0, broker.usage());
    }

    @Test
    void threadsThatReleaseTwiceNeitherRaiseNorLowerTheLimit() throws Exception {
        UsageTracker queue = new UsageTracker(0, broker);
        UsageTrackerTest.inParallel(thread -> {
            for (int message = 0; message < 20_000; message++) {
                queue.increase(1);
                try {
                    queue.decrease(message % 100 == 0 ? 2 : 1);
                } catch (IllegalStateException e) {
                    // Any thread's call may be the one that reaches 0.
                }
            }
        });
        assertEquals(0, queue.usage());
        assertTrue(broker.stats().excessReleases > 0);
        assertTrue(queue.tryReserve(1000));
        assertFalse(queue.tryReserve(1));
    }

    @Test
    void deletingQueuesUnderTrafficIsNoExcessRelease() throws Exception {
        AtomicReference<UsageTracker> current = new AtomicReference<>(new UsageTracker(0, broker));
        AtomicBoolean isDone = new AtomicBoolean();
        UsageTrackerTest.inParallel(thread -> {
            if (thread == 0) {
                try {
                    for (int round = 0; round < 2000; round++) {
                        current.getAndSet(new UsageTracker(0, broker)).close();
                        Thread.yield();
                    }
                } finally {
                    isDone.set(true);
                }
            }
            while (!isDone.get()) {
                UsageTracker tracker = thread == 1 ? broker : current.get();
                if (tracker.tryAdmit(7)) {
                    tracker.decrease(7);
                }
                Thread.yield();
            }
        });
        assertEquals(0, broker.usage());
        assertEquals(0, broker.stats().excessReleases);
    }
}
