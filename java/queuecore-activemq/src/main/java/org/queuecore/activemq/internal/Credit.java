package org.queuecore.activemq.internal;

/** What one read may borrow. A queue without consumers keeps its {@link Loan} for any time, so it gets less. */
public enum Credit {
    /** For a queue with consumers: its share of the reserve, or at least one message. */
    CONSUMER,
    /** For a read that is to remove messages from an idle queue: the share of idle queues, or at least one message. */
    REMOVAL,
    /** For a read that only looks at an idle queue: the share of idle queues. */
    BROWSE,
    NONE
}
