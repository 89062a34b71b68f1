package org.queuecore.activemq;

import org.apache.activemq.usage.Usage;

/**
 * The template for ActiveMQ's {@code Usage}, which checks the limits of the store and of temporary files on every send.
 * The original method always takes the write lock, whereas this one takes it only to store a new percentage.
 */
abstract class UsageMethods extends Usage<Usage<?>> {
    private UsageMethods() {
        super(null, null, 1);
    }

    @Override
    public boolean isFull(int highWaterMark) {
        if (parent != null && parent.isFull(highWaterMark)) {
            return true;
        }
        int percent;
        try {
            percent = caclPercentUsage();
        } catch (ArithmeticException e) {
            // Another thread has just removed the limit.
            return false;
        }
        if (percent != percentUsage) {
            usageLock.writeLock().lock();
            try {
                percent = caclPercentUsage();
                percentUsage = percent;
            } finally {
                usageLock.writeLock().unlock();
            }
        }
        return percent >= highWaterMark;
    }
}
