package org.queuecore.activemq;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.LongFunction;
import org.apache.activemq.broker.region.cursors.VMPendingMessageCursor;
import org.apache.activemq.usage.DefaultUsageCapacity;
import org.apache.activemq.usage.MemoryUsage;
import org.apache.activemq.usage.StoreUsage;
import org.apache.activemq.usage.SystemUsage;
import org.apache.activemq.usage.UsageListener;

/**
 * Applies random operations, generated from a seed, to a tree of {@code MemoryUsage} objects. Returns a log of all
 * query results, listener events and callbacks, which {@link SameAnswersIT} compares with and without the agent.
 */
final class UsageScript implements LongFunction<List<String>> {
    private final List<String> lines = new ArrayList<>();
    private final Random random = new Random();
    private final UsageListener listener = (usage, from, to) -> lines.add(usage.getName() + " from " + from + " to " + to);
    private final ThreadPoolExecutor inline = new ThreadPoolExecutor(0, 1, 0, TimeUnit.SECONDS, new SynchronousQueue<>()) {
        @Override
        public void execute(Runnable task) {
            task.run();
        }
    };
    private long scale;
    private long storeBytes;

    @Override
    public List<String> apply(long seed) {
        random.setSeed(seed);
        scale = List.of(10L, 1000L, 1_000_003L, 717L << 20, 1L << 45).get(random.nextInt(5));
        List<MemoryUsage> usages = new ArrayList<>();
        for (int i = 0; i < 4; i++) {
            MemoryUsage usage = create(i == 0 ? null : usages.get(random.nextInt(i)), "level" + i);
            usage.setExecutor(inline);
            usage.start();
            usages.add(usage);
        }
        usages.get(0).setLimit(scale);
        StoreUsage store = new StoreUsage() {
            @Override
            protected long retrieveUsage() {
                return storeBytes;
            }
        };
        store.setLimit(scale);
        for (int step = 0; step < 200; step++) {
            change(usages.get(random.nextInt(4)), step);
            describe(usages.get(random.nextInt(4)));
            storeBytes = bytes(2);
            lines.add("store " + store.isFull(random.nextInt(120)) + " " + store);
        }
        return lines;
    }

    private MemoryUsage create(MemoryUsage parent, String name) {
        switch (random.nextInt(12)) {
            case 0:
                return new MemoryUsage(parent, name) {
                    @Override
                    protected int caclPercentUsage() {
                        return super.caclPercentUsage() + 40;
                    }
                };
            case 1:
                return new MemoryUsage(parent, name) {
                    @Override
                    protected long retrieveUsage() {
                        return super.retrieveUsage() * 2;
                    }
                };
            default:
                return new MemoryUsage(parent, name, random.nextBoolean() ? 1 : 0.5f);
        }
    }

    private long bytes(double most) {
        return (long) (random.nextDouble() * most * scale);
    }

    private long limit() {
        return random.nextInt(8) == 0 ? 0 : scale / 4 + bytes(2);
    }

    /**
     * Returns the most bytes that can be released without making {@code usage} or an ancestor negative. The
     * implementations deliberately differ for a negative usage: ActiveMQ reports a negative percentage, and the tracker
     * reports 0.
     */
    private static long leastUsage(MemoryUsage usage) {
        return usage == null ? Long.MAX_VALUE : Math.min(usage.getUsage(), leastUsage(usage.getParent()));
    }

    private void change(MemoryUsage usage, int step) {
        switch (random.nextInt(20)) {
            case 0:
                usage.setLimit(limit());
                break;
            case 1:
                if (random.nextBoolean()) {
                    usage.setLimiter(new DefaultUsageCapacity());
                }
                usage.getLimiter().setLimit(limit());
                usage.increaseUsage(0);
                lines.add("before the next count: " + usage + " " + usage.isFull());
                usage.increaseUsage(1);
                break;
            case 2:
                usage.setPercentUsageMinDelta(List.of(1, 1, 1, 3, 10, 15, 150).get(random.nextInt(7)));
                break;
            case 3:
                usage.setUsagePortion(0.25f + random.nextFloat());
                break;
            case 4:
                usage.addUsageListener(listener);
                break;
            case 5:
            case 6:
                usage.removeUsageListener(listener);
                break;
            case 7:
            case 8:
                lines.add("waits " + usage.notifyCallbackWhenNotFull(() -> lines.add("callback " + step)));
                break;
            // Move the usage to within one byte of the high-water threshold or the limit.
            case 9:
                long threshold = usage.getLimit() * (random.nextBoolean() ? 70 : 100) / 100;
                usage.increaseUsage(Math.max(threshold - usage.getUsage() + random.nextInt(3) - 1, -leastUsage(usage)));
                break;
            default:
                if (random.nextBoolean()) {
                    usage.increaseUsage(bytes(0.5));
                } else {
                    usage.decreaseUsage(Math.min(bytes(0.8), leastUsage(usage)));
                }
        }
    }

    /**
     * Records the results of the usage queries. The exact usage and percentage are queried only on randomly chosen
     * calls, because reading them could refresh stale state and so hide a wrong result from {@code isFull} or
     * {@code hasSpace}.
     */
    private void describe(MemoryUsage usage) {
        int threshold = random.nextBoolean() ? 70 : random.nextInt(130) - 5;
        SystemUsage system = new SystemUsage() {
            @Override
            public MemoryUsage getMemoryUsage() {
                return usage;
            }
        };
        VMPendingMessageCursor cursor = new VMPendingMessageCursor(false);
        cursor.setSystemUsage(system);
        cursor.setMemoryUsageHighWaterMark(threshold);
        lines.add(usage.getName() + " " + threshold + " " + usage.isFull() + " " + cursor.hasSpace() + " " + usage.isFull(threshold));
        if (random.nextInt(3) == 0) {
            lines.add(usage.getPercentUsage() + " " + usage.getUsage() + " " + usage);
        }
    }
}
