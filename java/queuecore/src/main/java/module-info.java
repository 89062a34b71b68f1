/** A memory counter with a limit, for any number of threads. */
module org.queuecore {
    exports org.queuecore;

    requires jdk.unsupported; // sun.misc.Unsafe, before Java 22
    requires static java.management; // an annotation of UsageStats
}
