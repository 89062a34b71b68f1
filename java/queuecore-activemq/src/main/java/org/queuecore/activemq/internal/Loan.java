package org.queuecore.activemq.internal;

import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.function.UnaryOperator;

/**
 * What one queue has borrowed from the reserve: a tenth of the broker's limit, for reads that ActiveMQ would refuse.
 *
 * <p>A borrowed message counts in {@link #account} instead of the queue's and the broker's memory, until ActiveMQ releases
 * the message. So a loan never blocks a producer.
 *
 * <p>Half of the reserve is for pages. The other half gives each queue one message, even if stuck consumers keep all pages.
 * Queues without consumers get pages only from the first quarter, so that they leave pages to the others.
 */
public final class Loan {
    /** The sum of all loans, by the broker's memory. */
    private static final Map<Gauge, Gauge> RESERVES = Collections.synchronizedMap(new WeakHashMap<>());

    public final Gauge account;
    /** The parent of all accounts of a broker. */
    public final Gauge reserve;
    private final Gauge broker;

    /** {@code newUsage} creates a {@code MemoryUsage} below a parent, which may be null. */
    public Loan(Gauge broker, UnaryOperator<Gauge> newUsage) {
        this.broker = broker;
        reserve = RESERVES.computeIfAbsent(broker, key -> newUsage.apply(null));
        account = newUsage.apply(reserve);
    }

    /** The loans of all brokers in the process. */
    public static long totalBytes() {
        synchronized (RESERVES) {
            return RESERVES.values().stream().mapToLong(Gauge::getUsage).sum();
        }
    }

    long bytes() {
        return account.getUsage();
    }

    /** The bytes that this queue may have in pages. With consumers, that is half of what the other queues have left. */
    long share(Credit credit) {
        if (credit == Credit.NONE) {
            return 0;
        }
        long others = reserve.getUsage() - bytes();
        return credit == Credit.CONSUMER ? (capacity() / 2 - others) / 2 : capacity() / 4 - others;
    }

    boolean mayBorrowFirstMessage(Credit credit) {
        return (credit == Credit.CONSUMER || credit == Credit.REMOVAL) && bytes() == 0 && reserve.getUsage() < capacity();
    }

    private long capacity() {
        return broker.getLimit() / 10;
    }
}
