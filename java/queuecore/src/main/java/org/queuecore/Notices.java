package org.queuecore;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * Completes the futures of {@link UsageTracker#whenBelow}. A dispatcher passes each notice that has ended to a pool, where the
 * host's code may block. All threads are daemons, and end when they have nothing to do.
 */
final class Notices {
    static final int MOST_THREADS = 64;
    private static final long SWEEP_MILLISECONDS = 1000;

    private static final Set<Notice> PENDING = ConcurrentHashMap.newKeySet();
    private static final ThreadPoolExecutor POOL = new ThreadPoolExecutor(MOST_THREADS, MOST_THREADS, 1, TimeUnit.SECONDS,
            new LinkedBlockingQueue<>(), task -> daemon(task, "queuecore-when-below"));

    /** Guards the fields below. */
    private static final Object LOCK = new Object();
    private static Notice firstEnded;
    private static Notice lastEnded;
    private static boolean hasDispatcher;

    static {
        POOL.allowCoreThreadTimeOut(true);
    }

    private Notices() {
    }

    private static Thread daemon(Runnable task, String name) {
        Thread thread = new Thread(task, name);
        thread.setDaemon(true);
        return thread;
    }

    /** Comes before the native request, so that its end finds a dispatcher. */
    static void add(Notice notice) {
        synchronized (LOCK) {
            if (!hasDispatcher) {
                daemon(Notices::dispatch, "queuecore-notices").start();
                hasDispatcher = true;
            }
            PENDING.add(notice);
        }
    }

    static void remove(Notice notice) {
        PENDING.remove(notice);
    }

    static void ended(Notice notice) {
        synchronized (LOCK) {
            if (firstEnded == null) {
                firstEnded = notice;
            } else {
                lastEnded.next = notice;
            }
            lastEnded = notice;
            LOCK.notifyAll();
        }
    }

    private static void dispatch() {
        long lastSweep = System.nanoTime();
        while (true) {
            try {
                Notice notice;
                synchronized (LOCK) {
                    if (firstEnded == null) {
                        LOCK.wait(SWEEP_MILLISECONDS);
                    }
                    notice = firstEnded;
                    if (notice != null) {
                        firstEnded = notice.next;
                        notice.next = null;
                        // It would keep its tracker from the garbage collector.
                        lastEnded = firstEnded == null ? null : lastEnded;
                    } else if (PENDING.isEmpty()) {
                        hasDispatcher = false;
                        return;
                    }
                }
                if (notice != null) {
                    complete(notice);
                }
                if (System.nanoTime() - lastSweep >= TimeUnit.MILLISECONDS.toNanos(SWEEP_MILLISECONDS)) {
                    lastSweep = System.nanoTime();
                    sweep();
                }
            } catch (OutOfMemoryError | InterruptedException e) {
                // The notice is still pending, so the next sweep finds it.
            }
        }
    }

    /** Finds the notices whose end was lost for lack of memory or stack. */
    private static void sweep() {
        for (Notice notice : PENDING) {
            if (notice.isDue()) {
                complete(notice);
            }
        }
    }

    private static void complete(Notice notice) {
        if (PENDING.contains(notice)) {
            POOL.execute(notice);
            PENDING.remove(notice);
        }
    }
}
