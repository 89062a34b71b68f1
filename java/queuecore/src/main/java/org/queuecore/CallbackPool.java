package org.queuecore;

import java.util.LinkedList;
import java.util.Queue;
import java.util.concurrent.TimeUnit;

/**
 * A bounded thread pool for application callbacks, which may block. A task goes to an idle thread if there is one,
 * otherwise to a new thread, and waits only when the pool is at its maximum size. Threads exit after an idle second.
 *
 * <p>A {@code ThreadPoolExecutor} cannot be configured that way. Below its core size, it starts threads even though
 * others are idle. From that size on, it queues tasks behind blocked ones instead of starting threads.
 *
 * <p>Waking a thread costs far more than a typical task. So the pool wakes one thread at a time, which wakes the next if
 * it leaves tasks behind. Meanwhile, the threads that are already running work through a burst.
 *
 * <h2>Invariants</h2>
 *
 * <p>The pool's monitor guards all mutable state, and tasks run outside it.
 *
 * <ol>
 * <li>Either there is an idle thread for every queued task, or the pool has {@code maxThreads} threads.
 * <li>If a task is queued while a thread sleeps, one of the sleeping threads is waking up. Otherwise, the thread that
 *     was woken for a burst could block in its first task, and leave the others queued beside sleeping threads.
 * </ol>
 */
final class CallbackPool {
    private final String threadName;
    private final int maxThreads;
    private final long keepAliveNanos;
    /** Not an {@code ArrayDeque}, which loses all of its elements if it runs out of heap while it grows. */
    private final Queue<Runnable> tasks = new LinkedList<>();
    private int threads;
    /**
     * The number of threads that are not running a task, including those still starting. An idle thread checks the
     * queue under the monitor before it exits, so it cannot abandon a task that {@link #execute} has just queued for
     * it.
     */
    private int idleThreads;
    /** The number of idle threads that are inside {@code wait}. */
    private int sleepingThreads;
    /** Whether a {@code notify} is outstanding. The next thread that returns from {@code wait} clears this. */
    private boolean isWaking;

    CallbackPool(String threadName, int maxThreads) {
        this(threadName, maxThreads, TimeUnit.SECONDS.toNanos(1));
    }

    CallbackPool(String threadName, int maxThreads, long keepAliveNanos) {
        this.keepAliveNanos = keepAliveNanos;
        this.threadName = threadName;
        this.maxThreads = maxThreads;
    }

    /**
     * Runs the task on a pool thread. The only throwable that may escape from the task is a
     * {@code VirtualMachineError}. Any other would kill a thread that the pool still counts.
     */
    synchronized void execute(Runnable task) {
        if (tasks.size() >= idleThreads && threads < maxThreads) {
            Daemons.start(threadName, this::work);
            threads++;
            idleThreads++;
        }
        tasks.add(task);
        wakeThreadIfNeeded();
    }

    private void wakeThreadIfNeeded() {
        if (!tasks.isEmpty() && sleepingThreads > 0 && !isWaking) {
            notify();
            isWaking = true;
        }
    }

    private void work() {
        while (runNextTask()) {
            becomeIdle();
        }
    }

    /** Waits for a task and runs it. Returns false if the wait timed out, in which case the thread must exit. */
    private boolean runNextTask() {
        Runnable task = take();
        if (task == null) {
            return false;
        }
        try {
            Thread.interrupted(); // Clear any interrupt aimed at an earlier task, so that this task does not see it.
            task.run();
            Daemons.reset(Thread.currentThread(), threadName);
        } catch (VirtualMachineError e) {
            // Keep this thread alive after a full heap or a stack overflow. If it died, `threads` would still count it,
            // so the pool would never start a replacement.
        }
        return true;
    }

    private synchronized void becomeIdle() {
        idleThreads++;
    }

    /**
     * Waits for the next task. If the keep-alive time passes first, removes the calling thread from the pool's counts
     * and returns null.
     */
    private synchronized Runnable take() {
        long deadline = System.nanoTime() + keepAliveNanos;
        for (long left = keepAliveNanos; tasks.isEmpty() && left > 0; left = deadline - System.nanoTime()) {
            sleepingThreads++;
            try {
                TimeUnit.NANOSECONDS.timedWait(this, left);
            } catch (InterruptedException | OutOfMemoryError e) {
                // Keep waiting, because an interrupt can only have been aimed at a task that has finished. If the heap
                // is too full to allocate the InterruptedException, the JVM throws an OutOfMemoryError instead.
            }
            sleepingThreads--;
            isWaking = false;
        }
        idleThreads--;
        if (tasks.isEmpty()) {
            threads--;
        }
        Runnable task = tasks.poll();
        wakeThreadIfNeeded();
        return task;
    }
}
