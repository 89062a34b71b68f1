package org.queuecore;

import java.security.AccessController;
import java.security.PrivilegedAction;

/**
 * Starts the library's daemon threads. A new thread normally inherits its creator's context class loader, inheritable
 * thread-locals, thread group, priority and access control context. Our threads are shared by all applications in an
 * application server, so they inherit none of these. Otherwise, the first caller's state would leak into the callbacks
 * of other applications, and its class loader could not be collected.
 */
final class Daemons {
    /** The first Java version in which threads no longer inherit an access control context. */
    private static final int NO_ACCESS_CONTROL = 24;

    private Daemons() {
    }

    @SuppressWarnings("removal")
    static Thread start(String name, Runnable task) {
        // Without doPrivileged, the thread would inherit an access control context that refers to the class loader of
        // every caller on the stack, and keeps those loaders from being garbage-collected.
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

    /** Returns the root thread group, or the group closest to it that the security manager lets us access. */
    private static ThreadGroup topGroup() {
        ThreadGroup group = Thread.currentThread().getThreadGroup();
        try {
            while (group.getParent() != null) {
                group = group.getParent();
            }
        } catch (SecurityException e) {
            // The security manager denies access to the parent, so use the highest group reached so far.
        }
        return group;
    }

    /** Resets the properties that a thread may have inherited from its creator, or that a callback may have changed. */
    static void reset(Thread thread, String name) {
        try {
            thread.setName(name);
            thread.setPriority(Thread.NORM_PRIORITY);
            thread.setUncaughtExceptionHandler(null);
            thread.setContextClassLoader(Daemons.class.getClassLoader());
        } catch (SecurityException e) {
            // The reset is best effort: callbacks must still run if a security manager forbids changing the thread.
        }
    }
}
