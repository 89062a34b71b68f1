package org.queuecore;

import java.security.AccessController;
import java.security.PrivilegedAction;

/**
 * Starts the library's threads. They serve all applications in the process, so they take nothing from the thread that starts them:
 * no class loader, thread-locals, group, priority or access control context.
 */
final class Daemons {
    /** From this version of Java on, a thread has no access control context. */
    private static final int NO_ACCESS_CONTROL = 24;

    private Daemons() {
    }

    @SuppressWarnings("removal")
    static Thread start(String name, Runnable task) {
        // The inherited context would keep the class loaders of all callers on the stack from the garbage collector.
        Thread thread = Runtime.version().feature() >= NO_ACCESS_CONTROL ? create(name, task)
                : AccessController.doPrivileged((PrivilegedAction<Thread>) () -> create(name, task));
        thread.start();
        return thread;
    }

    private static Thread create(String name, Runnable task) {
        Thread thread = new Thread(topGroup(), task, name, 0, false);
        thread.setDaemon(true);
        reset(thread, name);
        return thread;
    }

    /** The highest group that a security manager lets this library use. */
    private static ThreadGroup topGroup() {
        ThreadGroup group = Thread.currentThread().getThreadGroup();
        try {
            while (group.getParent() != null) {
                group = group.getParent();
            }
        } catch (SecurityException e) {
            // This one has to do.
        }
        return group;
    }

    /** Undoes what a thread has inherited, or what a callback has set. */
    static void reset(Thread thread, String name) {
        try {
            thread.setName(name);
            thread.setPriority(Thread.NORM_PRIORITY);
            thread.setUncaughtExceptionHandler(null);
            thread.setContextClassLoader(Daemons.class.getClassLoader());
        } catch (SecurityException e) {
            // Callbacks must run even if a security manager forbids this.
        }
    }
}
