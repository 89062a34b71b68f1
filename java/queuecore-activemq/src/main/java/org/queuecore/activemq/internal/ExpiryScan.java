package org.queuecore.activemq.internal;

import java.util.concurrent.atomic.AtomicLong;

/**
 * One run of a queue's expiry task. ActiveMQ loads the first messages of the queue for it, and keeps those that have not
 * expired. So these reads come last, like the cache of an idle queue.
 */
public final class ExpiryScan {
    /** The likely size of the first messages of all running reads. After a start, all queues scan at the same time. */
    private static final AtomicLong RESERVED = new AtomicLong();
    private static final ThreadLocal<ExpiryScan> CURRENT = new ThreadLocal<>();

    private final Object queue;
    private boolean isOver;
    private long reserved;

    private ExpiryScan(Object queue) {
        this.queue = queue;
    }

    public static void begin(Object queue) {
        CURRENT.set(new ExpiryScan(queue));
    }

    public static void end() {
        CURRENT.get().endRead(); // A read may have failed.
        CURRENT.remove();
    }

    /** The scan of this queue that this thread runs, or null. A scan may also dispatch from the dead letter queue. */
    public static ExpiryScan current(Object queue) {
        ExpiryScan scan = CURRENT.get();
        return scan != null && scan.queue == queue ? scan : null;
    }

    /**
     * Returns the bytes that a read may load above the mark of idle queues, or 0 if there may be no read. Expired messages
     * free their memory at once, so they never end a scan.
     *
     * @param averageBytes of the queue's messages; 0 if the store does not know
     * @param hasExpired whether one of them is known to have expired
     */
    public long beginRead(Gauge queueMemory, Gauge broker, long queues, long averageBytes, boolean hasExpired) {
        long limit = broker.getLimit();
        if (isOver || limit <= 0) {
            return isOver ? 0 : Long.MAX_VALUE;
        }
        long share = Rules.share(limit, queues);
        long held = queueMemory.getUsage();
        reserved = averageBytes > 0 ? averageBytes : share;
        long usage = RESERVED.addAndGet(reserved) + broker.getUsage();
        double percent = 100.0 * usage / limit;
        if (percent < Rules.IDLE_MARK || held + reserved <= share && percent < Rules.ACTIVE_MARK) {
            return Math.max(share - held, 1);
        }
        // The first message alone. All queues together stay within their shares, or take half of the free memory.
        boolean isAffordable = percent < Rules.IDLE_MARK + 100.0 * share * queues / limit || 2.0 * reserved * queues < limit - usage;
        if (held == 0 && usage < limit && (isAffordable || hasExpired)) {
            return 1;
        }
        isOver = true;
        PagingEvent.EXPIRY_LIMITED.record();
        return 0;
    }

    public void endRead() {
        RESERVED.addAndGet(-reserved);
        reserved = 0;
    }
}
