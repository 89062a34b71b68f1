package org.queuecore;

import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class AdmitTest {
    private final UsageTracker tracker = new UsageTracker(100);

    @Test
    void anySizeIsAdmittedWhileAByteIsFree() throws Exception {
        assertTrue(tracker.tryAdmit(99) && tracker.tryAdmit(500));
        assertFalse(tracker.tryAdmit(1) || tracker.admit(1, 1, MILLISECONDS));
        tracker.decrease(500);
        UsageTrackerTest.inParallel(thread -> {
            for (int i = 0; i < 2000; i++) {
                assertTrue(tracker.admit(500, 1, DAYS));
                assertEquals(599, tracker.usage());
                tracker.decrease(500);
            }
        });
    }

    @Test
    void whenBelowCompletesAtItsPercentage() throws Exception {
        assertTrue(tracker.whenBelow(1).isDone());
        assertThrows(IllegalArgumentException.class, () -> tracker.whenBelow(0));
        tracker.increase(100);
        CompletableFuture<Void> below = tracker.whenBelow(50);
        assertTrue(tracker.whenBelow(60).cancel(false));
        tracker.decrease(50);
        assertFalse(below.isDone());
        tracker.decrease(1);
        below.get();
    }
}
