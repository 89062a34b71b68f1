package org.queuecore.activemq;

import java.lang.ref.WeakReference;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;

/**
 * A thread-safe map from class loaders to values. Keys are weak references, so the map does not keep a loader from
 * being garbage collected. Lookups are linear, because only a few loaders ever load ActiveMQ.
 *
 * <p>Unlike a synchronized {@code WeakHashMap}, this map takes no lock. The JVM calls {@link Agent#transform} from a
 * native frame, which pins a virtual thread to its carrier. If pinned threads occupied all carriers while waiting for
 * an unmounted virtual thread to pass on a lock, they would deadlock.
 */
final class LoaderMap<V> {
    private static final class Entry<V> extends WeakReference<ClassLoader> {
        final V value;

        Entry(ClassLoader loader, V value) {
            super(loader);
            this.value = value;
        }
    }

    private final Queue<Entry<V>> entries = new ConcurrentLinkedQueue<>();

    /**
     * Returns the first value stored for {@code loader}, or null if there is none. The result is always null for the
     * bootstrap loader, whose null key cannot be told apart from a cleared reference.
     */
    V get(ClassLoader loader) {
        for (Entry<V> entry : entries) {
            if (loader != null && entry.get() == loader) {
                return entry.value;
            }
        }
        return null;
    }

    void put(ClassLoader loader, V value) {
        entries.removeIf(entry -> entry.get() == null);
        entries.add(new Entry<>(loader, value));
    }
}
