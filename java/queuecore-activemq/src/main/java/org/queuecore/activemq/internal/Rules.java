package org.queuecore.activemq.internal;

import org.queuecore.NativeLibrary;

/** The rules of the Rust module {@code queuecore::cursor::policy}. Marks are percentages of the broker's limit. */
public final class Rules {
    static {
        NativeLibrary.load();
    }

    /** Any queue may cache below this. */
    public static final int IDLE_MARK = cacheMark(false);
    /** A queue whose consumers keep up may cache below this. */
    public static final int ACTIVE_MARK = cacheMark(true);

    private Rules() {
    }

    /** Initializes the class, which fails if the native library lacks the rules. */
    public static void load() {
    }

    private static native int cacheMark(boolean hasConsumers);

    /** All shares together are a tenth of the limit. */
    public static native long share(long limit, long queues);

    /** What a queue that holds so many bytes may read, even beyond the broker's limit. Not 0 while memory is free. */
    public static native long guaranteedBytes(long limit, long queues, long usage, long held);
}
