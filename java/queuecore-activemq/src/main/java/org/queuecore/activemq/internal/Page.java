package org.queuecore.activemq.internal;

/**
 * The memory policy for one store read of a queue. It decides whether the read starts, where it stops, and which
 * messages are borrowed from the reserve pool.
 *
 * <p>A read uses the broker's memory up to a threshold, and the queue's {@link Loan} beyond that. Once a read has
 * started to borrow, it borrows all its remaining messages. Borrowed messages are never evicted, so a read goes beyond
 * stock ActiveMQ's limits only for messages that the queue is asking for right now.
 *
 * <p>A page only inspects the memory usage, and reserves nothing. It is not thread-safe: it belongs either to the
 * reading thread or, once passed to {@link Retry}, to the timer thread.
 */
public final class Page {
    private final Gauge broker;
    private final int brokerThreshold;
    private final Gauge queue;
    private final int queueHighWaterMark;
    private final Loan loan;
    private final long messageBytes;
    private final Credit credit;
    private boolean isBorrowing;
    /**
     * The queue's ordinary memory usage at the start of the read, which counts against its share of the reserve pool.
     * The value is 0 if the read started in free memory, because such a read borrows only to complete its page.
     */
    private long unborrowedBytes;

    /**
     * Creates the policy for one read. Any thread may do so, but only one thread at a time may use the result.
     *
     * @param broker the broker's memory usage
     * @param brokerThreshold the percentage of the broker's limit at which the read starts to borrow
     * @param queue the queue's memory usage
     * @param queueHighWaterMark the percentage of the queue's limit at which the agent stops extending the read
     * @param loan the queue's account in the reserve pool
     * @param messageBytes the bytes that must fit below the threshold to avoid borrowing; with 0, one free byte is
     *     enough
     * @param credit how much the read may borrow
     */
    public Page(Gauge broker, int brokerThreshold, Gauge queue, int queueHighWaterMark, Loan loan,
            long messageBytes, Credit credit) {
        this.broker = broker;
        this.brokerThreshold = brokerThreshold;
        this.queue = queue;
        this.queueHighWaterMark = queueHighWaterMark;
        this.loan = loan;
        this.messageBytes = messageBytes;
        this.credit = credit;
    }

    /**
     * Returns whether the read may start now, and decides whether it starts by borrowing. Nothing is reserved, so the
     * thread that owns the page may call this repeatedly.
     *
     * <p>If a queue with consumers has already borrowed, its next read waits until either the broker's free memory
     * covers the loan, or the queue uses less than half of its share of the reserve pool. Otherwise every
     * acknowledgement would trigger a read, and leave producers no time to send. Consumers wait no longer than with
     * stock ActiveMQ, which would need the same amount of free memory just to load the messages that this queue has
     * already loaded by borrowing.
     */
    public boolean tryBegin() {
        isBorrowing = !broker.hasRoom(brokerThreshold, messageBytes + (credit == Credit.CONSUMER ? loan.bytes() : 0));
        unborrowedBytes = isBorrowing ? queue.getUsage() : 0;
        return !isBorrowing || loan.mayBorrowFirstMessage(credit) || isLoanBelow(loan.share(credit) / 2);
    }

    /**
     * Returns whether the read may load another message, and switches to borrowing if the broker's usage has reached
     * the threshold. Only the reading thread may call this, after {@link #tryBegin} has returned true.
     *
     * @param activeMqAllows whether stock ActiveMQ would load another message
     * @param isWanted whether the queue is asking for more messages than the cursor has loaded so far
     */
    public boolean continues(boolean activeMqAllows, boolean isWanted) {
        isBorrowing |= !broker.hasRoom(brokerThreshold, messageBytes);
        if (activeMqAllows && !isBorrowing) {
            return true;
        }
        return isWanted && (isBorrowing ? isLoanBelow(loan.share(credit)) : !queue.hasReached(queueHighWaterMark));
    }

    /**
     * Returns whether the loan is within two bounds. The loan plus {@link #unborrowedBytes} must be less than
     * {@code bytes}, and the loan plus the queue's usage must be below the queue's high-water mark.
     */
    private boolean isLoanBelow(long bytes) {
        return unborrowedBytes + loan.bytes() < bytes && queue.hasRoom(queueHighWaterMark, loan.bytes());
    }

    /**
     * Returns whether the read has a strict memory bound, either because it borrows or because {@code messageBytes}
     * must fit below the threshold. If so, the caller must lock {@link Loan#reserve}, repeat {@link #tryBegin} and read
     * under that lock. A read without a strict bound may overshoot the limit, because stock ActiveMQ would start the
     * same read and overshoot too. Only the reading thread may call this, after {@code tryBegin}.
     */
    public boolean hasStrictBound() {
        return isBorrowing || messageBytes > 0;
    }

    /**
     * Returns whether the next message must be charged to the queue's loan, as decided by the latest call to
     * {@link #tryBegin} or {@link #continues}. Only the reading thread may call this.
     */
    public boolean isBorrowing() {
        return isBorrowing;
    }
}
