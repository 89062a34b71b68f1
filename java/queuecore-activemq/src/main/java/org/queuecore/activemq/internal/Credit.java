package org.queuecore.activemq.internal;

/**
 * How much a store read may borrow from the reserve pool (unrelated to a consumer's prefetch credit). A queue without
 * consumers may never repay its {@link Loan}, so it may borrow less.
 */
public enum Credit {
    /**
     * A read for a queue with consumers may borrow up to the queue's share of the reserve pool. A queue that has
     * borrowed nothing gets at least one message, unless the pool is exhausted.
     */
    CONSUMER,
    /**
     * A queue without consumers is reading to purge, move, copy, remove, look up or expire messages. The read may
     * borrow while less than a quarter of the reserve pool is in use. A queue that has borrowed nothing gets at least
     * one message, unless the pool is exhausted.
     */
    REMOVAL,
    /**
     * A read to browse a queue without consumers may borrow only while less than a quarter of the reserve pool is in
     * use.
     */
    BROWSE,
    /** The read may not borrow, and so can only use the broker's free memory. */
    NONE
}
