package org.queuecore;

import java.util.List;
import java.util.concurrent.locks.LockSupport;

/**
 * Initializes classes and links native methods with the first tracker. The JVM would do so at their first use, when the heap may be
 * full. A class whose initializer has failed is broken for good, and a {@code close} that fails halfway cannot go on.
 */
final class Preload {
    static {
        for (Class<?> type : List.of(Processors.class, Waiter.class, Notices.class)) {
            initialize(type);
        }
        // Otherwise Request.end would call the class loader, below a native frame: see Native.
        LockSupport.unpark(null);
        long scratch = Native.create();
        if (scratch != 0) {
            Native.stop(scratch);
            Native.start(scratch);
            Native.close(scratch);
            Native.clearClosed(scratch);
            Native.free(scratch);
        }
    }

    private Preload() {
    }

    /** The first call runs the initializer of this class. */
    static void once() {
    }

    private static void initialize(Class<?> type) {
        try {
            Class.forName(type.getName());
        } catch (ClassNotFoundException e) {
            throw new AssertionError(e);
        }
    }
}
