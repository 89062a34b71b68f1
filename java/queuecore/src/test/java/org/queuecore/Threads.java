package org.queuecore;

import java.util.concurrent.ThreadFactory;

/** Creates the threads that the tests start. */
final class Threads {
    /** Creates virtual threads if the tests run with {@code -Dthreads=virtual}, and platform threads otherwise. */
    static final ThreadFactory FACTORY = "virtual".equals(System.getProperty("threads")) ? virtual() : Thread::new;

    private Threads() {
    }

    /**
     * Returns a factory of virtual threads, which requires Java 21. Uses reflection, because the tests target Java 17.
     */
    static ThreadFactory virtual() {
        try {
            Object builder = Thread.class.getMethod("ofVirtual").invoke(null);
            return (ThreadFactory) Class.forName("java.lang.Thread$Builder").getMethod("factory").invoke(builder);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("this Java has no virtual threads", e);
        }
    }
}
