package org.queuecore.activemq.internal;

import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.function.UnaryOperator;

/**
 * The memory that one queue has borrowed from the reserve pool. The pool is an extra 10 % above the broker's memory
 * limit, for store reads that stock ActiveMQ would refuse.
 *
 * <p>A borrowed message is charged to {@link #account} instead of the queue's and the broker's memory, so a loan never
 * blocks a producer. Repayment is automatic: ActiveMQ decreases the account when it releases the message.
 *
 * <p>Messages cannot be evicted, so a stalled consumer may never repay. The pool is divided to limit the harm:
 * <ul>
 * <li>The first half is lent for whole pages. A queue's <em>share</em> is 50 % of what remains of this half after
 *     subtracting the other queues' loans. Unlike a group's fair share, this share does not depend on the number of
 *     queues.
 * <li>Queues without consumers get pages only from the first quarter, which leaves pages for queues with consumers.
 * <li>The second half is lent one message per queue, so that delivery continues when stalled consumers hold all pages.
 * </ul>
 *
 * <p>Any thread may use a loan. The bounds are checked before a message's size is known, and nothing is reserved, so
 * each read in progress can exceed the bounds by one message.
 */
public final class Loan {
    /** Maps each broker's memory usage to its reserve pool. The keys are weak, so stopped brokers do not leak. */
    private static final Map<Gauge, Gauge> RESERVES = Collections.synchronizedMap(new WeakHashMap<>());

    /** The {@code MemoryUsage} to which this queue's borrowed messages are charged. Any thread may use it. */
    public final Gauge account;
    /**
     * The broker's reserve pool. As the parent of every queue's {@link #account}, it counts the total borrowed. Reading
     * threads also use its monitor to serialize the reads for which {@link Page#hasStrictBound} is true.
     */
    public final Gauge reserve;
    private final Gauge broker;

    /**
     * Creates an empty loan. A broker's first loan also creates its reserve pool. Thread-safe.
     *
     * @param broker the broker's memory usage
     * @param newUsage creates a {@code MemoryUsage} with the given parent, or without a parent if given null
     */
    public Loan(Gauge broker, UnaryOperator<Gauge> newUsage) {
        this.broker = broker;
        reserve = RESERVES.computeIfAbsent(broker, key -> newUsage.apply(null));
        account = newUsage.apply(reserve);
    }

    /** Returns the bytes currently borrowed by all queues of all brokers in this JVM. Thread-safe. */
    public static long totalBytes() {
        synchronized (RESERVES) {
            return RESERVES.values().stream().mapToLong(Gauge::getUsage).sum();
        }
    }

    long bytes() {
        return account.getUsage();
    }

    /**
     * Returns how many bytes this queue may borrow for pages, including its current loan. The result is zero or
     * negative if other queues have used up the part of the pool that {@code credit} gives access to.
     */
    long share(Credit credit) {
        if (credit == Credit.NONE) {
            return 0;
        }
        long others = reserve.getUsage() - bytes();
        return credit == Credit.CONSUMER ? (capacity() / 2 - others) / 2 : capacity() / 4 - others;
    }

    /** Returns whether the queue may borrow one message regardless of its share, so that it can make progress. */
    boolean mayBorrowFirstMessage(Credit credit) {
        return (credit == Credit.CONSUMER || credit == Credit.REMOVAL) && bytes() == 0 && reserve.getUsage() < capacity();
    }

    private long capacity() {
        return broker.getLimit() / 10;
    }
}
