package org.queuecore.activemq.internal;

/**
 * One run of a queue's expiry task. ActiveMQ loads the first messages of the queue for it, and keeps those that have not
 * expired. So these reads come last, like the cache of an idle queue.
 */
public final class ExpiryScan {
    /** Held for each read. All queues scan at the same time after a start, and would all see the same free memory. */
    public static final Object READ_LOCK = new Object();

    /** The rest of the limit is left to producers and consumers. */
    private static final int LAST_MARK = 95;
    private static final ThreadLocal<ExpiryScan> CURRENT = new ThreadLocal<>();

    private final Object queue;
    private boolean isOver;

    private ExpiryScan(Object queue) {
        this.queue = queue;
    }

    public static void begin(Object queue) {
        CURRENT.set(new ExpiryScan(queue));
    }

    public static void end() {
        CURRENT.remove();
    }

    /** The scan of this queue that this thread runs, or null. A scan may also dispatch from the dead letter queue. */
    public static ExpiryScan current(Object queue) {
        ExpiryScan scan = CURRENT.get();
        return scan != null && scan.queue == queue ? scan : null;
    }

    /** Returns null if the scan may load no more. Expired messages free their memory at once, so they never end a scan. */
    public Page nextPage(Gauge queueMemory, Gauge broker, long queues, int pendingMessages) {
        if (isOver) {
            return null;
        }
        long held = queueMemory.getUsage();
        long bytes = broker.hasReached(Rules.ACTIVE_MARK) ? 0 : Rules.share(broker.getLimit(), queues) - held;
        if (bytes > 0 || !broker.hasReached(held > 0 ? Rules.IDLE_MARK : LAST_MARK)) {
            return new Page(Math.max(bytes, 1), pendingMessages);
        }
        isOver = true;
        PagingEvent.EXPIRY_LIMITED.record();
        return null;
    }
}
