package org.queuecore;

import java.util.concurrent.ThreadFactory;

/** Creates the threads that the tests start. */
final class Threads {
    /** Of virtual threads with {@code -Dthreads=virtual}, and otherwise of platform threads. */
    static final ThreadFactory FACTORY = "virtual".equals(System.getProperty("threads")) ? virtual() : Thread::new;

    private Threads() {
    }

    /** Needs Java 21. It looks the methods up by name, since the tests are compiled for Java 11. */
    static ThreadFactory virtual() {
        try {
            Object builder = Thread.class.getMethod("ofVirtual").invoke(null);
            return (ThreadFactory) Class.forName("java.lang.Thread$Builder").getMethod("factory").invoke(builder);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("this Java has no virtual threads", e);
        }
    }
}
