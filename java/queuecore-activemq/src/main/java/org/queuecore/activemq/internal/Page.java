package org.queuecore.activemq.internal;

/**
 * Decides whether one store read of a queue begins, and where the read ends. A read takes the broker's memory up to a mark,
 * and borrows beyond the mark. One thread uses a page at a time.
 */
public final class Page {
    private final Gauge broker;
    private final int brokerMark;
    private final Gauge queue;
    private final int queueMark;
    private final Loan loan;
    private final long messageBytes;
    private final Credit credit;
    private boolean isBorrowing;
    /** The queue's other messages count against its share, unless the loan only completes a page. */
    private long heldBytes;

    /** Marks are percentages. {@code messageBytes} must fit below the broker's mark; with 0, one free byte is enough. */
    public Page(Gauge broker, int brokerMark, Gauge queue, int queueMark, Loan loan, long messageBytes, Credit credit) {
        this.broker = broker;
        this.brokerMark = brokerMark;
        this.queue = queue;
        this.queueMark = queueMark;
        this.loan = loan;
        this.messageBytes = messageBytes;
        this.credit = credit;
    }

    /**
     * Whether the read may begin now. A queue with consumers and a loan waits until as much memory is free, or half of its share
     * is. Otherwise each acknowledgement would cause a read, and leave producers no time to send. The consumers lose nothing:
     * ActiveMQ alone would have spent the free memory on the messages that the loan holds.
     */
    public boolean tryBegin() {
        isBorrowing = !broker.hasRoom(brokerMark, messageBytes + (credit == Credit.CONSUMER ? loan.bytes() : 0));
        heldBytes = isBorrowing ? queue.getUsage() : 0;
        return !isBorrowing || loan.mayBorrowFirstMessage(credit) || isLoanBelow(loan.share(credit) / 2);
    }

    /** Whether the read goes on. {@code isWanted}: the queue would ask for another message at once. */
    public boolean continues(boolean activeMqAllows, boolean isWanted) {
        isBorrowing |= !broker.hasRoom(brokerMark, messageBytes);
        if (activeMqAllows && !isBorrowing) {
            return true;
        }
        return isWanted && (isBorrowing ? isLoanBelow(loan.share(credit)) : !queue.hasReached(queueMark));
    }

    private boolean isLoanBelow(long bytes) {
        return heldBytes + loan.bytes() < bytes && queue.hasRoom(queueMark, loan.bytes());
    }

    /** False for a read that ActiveMQ would begin too, and that may pass the limit as ActiveMQ's own do. */
    public boolean hasStrictBound() {
        return isBorrowing || messageBytes > 0;
    }

    /** Whether the next message is charged to the loan. */
    public boolean isBorrowing() {
        return isBorrowing;
    }
}
