package org.queuecore;

import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.TimeUnit;

/**
 * Runs tasks that may block. It uses an idle thread, else starts one, and queues tasks only at its limit. A
 * {@code ThreadPoolExecutor} cannot: it either starts threads beside idle ones, or queues tasks behind blocked ones.
 *
 * <p>The monitor guards all fields. Invariant: there is an idle thread for each queued task, or else the most threads.
 */
final class CallbackPool {
    private static final long KEEP_ALIVE_NANOS = TimeUnit.SECONDS.toNanos(1);

    private final String threadName;
    private final int maxThreads;
    private final Queue<Runnable> tasks = new ArrayDeque<>();
    private int threads;
    /** The threads that run no task. Each looks at the queue before it ends. */
    private int idleThreads;

    CallbackPool(String threadName, int maxThreads) {
        this.threadName = threadName;
        this.maxThreads = maxThreads;
    }

    /** The task must throw nothing but errors of the virtual machine. */
    synchronized void execute(Runnable task) {
        if (tasks.size() >= idleThreads && threads < maxThreads) {
            Daemons.start(threadName, this::work);
            threads++;
            idleThreads++;
        }
        tasks.add(task);
        notify();
    }

    private void work() {
        while (runNextTask()) {
            becomeIdle();
        }
    }

    /** Returns false if the thread is to end. */
    private boolean runNextTask() {
        Runnable task = take();
        if (task == null) {
            return false;
        }
        try {
            Thread.interrupted(); // It was meant for an earlier task.
            task.run();
            Daemons.reset(Thread.currentThread(), threadName);
        } catch (VirtualMachineError e) {
            // The pool counts on this thread, so it must go on.
        }
        return true;
    }

    private synchronized void becomeIdle() {
        idleThreads++;
    }

    /** Waits for a task. Returns null if none has come, and no longer counts the thread then. */
    private synchronized Runnable take() {
        long deadline = System.nanoTime() + KEEP_ALIVE_NANOS;
        for (long left = KEEP_ALIVE_NANOS; tasks.isEmpty() && left > 0; left = deadline - System.nanoTime()) {
            try {
                TimeUnit.NANOSECONDS.timedWait(this, left);
            } catch (InterruptedException | OutOfMemoryError e) {
                // The interrupt was meant for an earlier task. On a full heap, it comes as the error.
            }
        }
        idleThreads--;
        if (tasks.isEmpty()) {
            threads--;
        }
        return tasks.poll();
    }
}
