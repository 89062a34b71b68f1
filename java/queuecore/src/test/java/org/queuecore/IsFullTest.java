package org.queuecore;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Arrays;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/**
 * Tests the shortcut in {@code isFull}, which does not read native memory until a tracker first becomes full. Each
 * tracker makes that transition only once, so the tests create many trackers.
 */
class IsFullTest {
    @Test
    void eachWayToTheLimitIsSeen() {
        for (int seed = 0; seed < 3000; seed++) {
            Random random = new Random(seed);
            UsageTracker tracker = UsageTracker.allowingNegativeUsage(random.nextInt(100));
            for (int step = 0; step < 6; step++) {
                int bytes = random.nextInt(80);
                switch (random.nextInt(7)) {
                    case 0:
                        tracker.setLimit(bytes);
                        break;
                    case 1:
                        tracker.tryReserve(Math.max(tracker.limit() - tracker.usage(), 0));
                        break;
                    case 2:
                        tracker.tryAdmit(bytes);
                        break;
                    case 3:
                        new UsageTracker(0, tracker).tryAdmit(bytes);
                        break;
                    default:
                        tracker.increase(bytes - 20);
                }
                assertEquals(tracker.limit() > 0 && tracker.usage() >= tracker.limit(), tracker.isFull(), "seed " + seed);
            }
        }
    }

    @Test
    void aLimitThatIsLoweredDuringACountIsSeen() throws Exception {
        UsageTracker[] trackers = new UsageTracker[2000];
        Arrays.setAll(trackers, index -> new UsageTracker(100));
        CompletableFuture<Void> counting = CompletableFuture.runAsync(() -> {
            for (UsageTracker tracker : trackers) {
                tracker.increase(50);
                // The two threads wait for each other, and so reach the next tracker at the same time.
                while (tracker.limit() == 100) {
                    Thread.yield();
                }
            }
        }, task -> Threads.FACTORY.newThread(task).start());
        for (UsageTracker tracker : trackers) {
            tracker.setLimit(50);
            while (tracker.usage() == 0) {
                Thread.yield();
            }
        }
        counting.get();
        for (UsageTracker tracker : trackers) {
            assertTrue(tracker.isFull());
        }
    }
}
