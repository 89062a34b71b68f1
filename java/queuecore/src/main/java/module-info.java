/** A thread-safe memory tracker that enforces a limit and applies backpressure to producers. */
module org.queuecore {
    exports org.queuecore;

    requires jdk.unsupported; // sun.misc.Unsafe, before Java 22
    requires static java.management; // an annotation of UsageStats
}
