package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.apache.activemq.broker.EmptyBroker;
import org.apache.activemq.broker.region.cursors.FilePendingMessageCursor;
import org.apache.activemq.usage.MemoryUsage;
import org.apache.activemq.usage.SystemUsage;
import org.junit.jupiter.api.Test;

/** Checks that the agent omits usage notifications only while every listener would ignore them. */
class HighUsageListenerIT {
    private final SystemUsage system = new SystemUsage();
    private final MemoryUsage memory = system.getMemoryUsage();
    private int events;

    /** Moves the usage to {@code percent} in steps of 1 %, and returns the number of notifications. */
    private int eventsOnTheWayTo(int percent) {
        events = 0;
        while (memory.getUsage() != percent) {
            memory.increaseUsage(Long.signum(percent - memory.getUsage()));
        }
        return events;
    }

    @Test
    void aCursorGetsAllEventsFromItsHighWaterMark() throws Exception {
        memory.setLimit(100);
        memory.setExecutor(new ThreadPoolExecutor(0, 1, 0, TimeUnit.SECONDS, new SynchronousQueue<>()) {
            @Override
            public void execute(Runnable event) {
                events++;
            }
        });
        memory.start();
        FilePendingMessageCursor cursor = new FilePendingMessageCursor(new EmptyBroker(), "test", false);
        cursor.setSystemUsage(system);
        memory.addUsageListener(cursor);
        for (int threshold : new int[] {70, 70, 30}) {
            cursor.setMemoryUsageHighWaterMark(threshold);
            assertEquals(0, eventsOnTheWayTo(threshold - 1));
            assertEquals(6, eventsOnTheWayTo(threshold + 5));
            assertEquals(6, eventsOnTheWayTo(threshold - 1));
            eventsOnTheWayTo(0);
        }
        memory.addUsageListener(new FilePendingMessageCursor(new EmptyBroker(), "a subclass", false) { });
        assertEquals(5, eventsOnTheWayTo(5));
    }
}
