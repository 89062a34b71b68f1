package org.queuecore.activemq;

import java.lang.ref.WeakReference;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;

/**
 * A value for each of a few class loaders, which it does not keep from the garbage collector. It takes no lock: the JVM calls
 * {@link Agent#transform} from a native frame, where a thread must not wait for a virtual thread that has lost its carrier.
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

    /** Returns the first value that was put for the loader, or null. The bootstrap loader has none. */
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
