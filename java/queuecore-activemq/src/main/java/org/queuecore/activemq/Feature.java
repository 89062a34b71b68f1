package org.queuecore.activemq;

import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Classes of ActiveMQ that the agent changes together or not at all. A class {@code Foo} gets the members of the template
 * {@code FooMethods}.
 */
enum Feature {
    /** Counts memory without a lock. All other features need it. */
    COUNTER(List.of("usage/MemoryUsage"), List.of("usage/Usage", "usage/MemoryUsage")),
    /** Checks the limits of stores without a lock. */
    STORE_LIMITS(List.of("usage/Usage"), List.of()),
    /** Lets cursors compare the usage with their marks without an exact percentage. */
    CURSOR_MARKS(List.of("broker/region/cursors/AbstractPendingMessageCursor"),
            List.of("broker/region/cursors/AbstractPendingMessageCursor")),
    /** Spares the tracker the events that ActiveMQ's own listeners ignore. */
    LISTENER_MARKS(List.of("broker/region/cursors/FilePendingMessageCursor", "broker/region/DurableTopicSubscription"),
            List.of("broker/region/cursors/FilePendingMessageCursor.onUsageChanged",
                    "broker/region/DurableTopicSubscription.onUsageChanged")),
    /** The mode {@code consumers}: queues that find no memory borrow, and waiting queues are woken. */
    CONSUMER_PAGING(List.of("broker/region/Queue", "broker/region/cursors/QueueStorePrefetch"),
            List.of("broker/region/cursors/AbstractPendingMessageCursor", "broker/region/cursors/AbstractStoreCursor",
                    "broker/region/cursors/QueueStorePrefetch")),
    /** The mode {@code true}: the same, with {@code FooHeadroomMethods} on top, and durable subscribers read ahead. */
    FULL_PAGING(List.of("broker/region/Queue", "broker/region/cursors/QueueStorePrefetch",
                    "broker/region/cursors/TopicStorePrefetch"),
            List.of("broker/region/cursors/AbstractPendingMessageCursor", "broker/region/cursors/AbstractStoreCursor",
                    "broker/region/cursors/QueueStorePrefetch", "broker/region/cursors/TopicStorePrefetch"));

    static final String PAGING_SWITCH = "queuecore.paging";
    /** The one of the two modes that this process uses, if paging is on. */
    static final Feature PAGING = word(System.getProperty(PAGING_SWITCH, "")).equals("consumers") ? CONSUMER_PAGING : FULL_PAGING;

    private final List<String> changedClasses;
    /**
     * The templates depend on what these classes or single methods do. Of others, such as {@code Queue}, only the names of
     * members are checked. Both checks read the class files, without the changes of other agents.
     */
    private final List<String> checkedCode;
    private final AtomicReference<String> processProblem = new AtomicReference<>();
    private final LoaderMap<Optional<String>> loaderProblems = new LoaderMap<>();
    private volatile boolean isWanted = true;

    Feature(List<String> changedClasses, List<String> checkedCode) {
        this.changedClasses = changedClasses;
        this.checkedCode = checkedCode;
    }

    /** Returns null if no feature changes the class. */
    static Feature thatChanges(String name) {
        for (Feature feature : List.of(COUNTER, STORE_LIMITS, CURSOR_MARKS, LISTENER_MARKS, PAGING)) {
            if (feature.changes(name)) {
                return feature;
            }
        }
        return null;
    }

    private boolean changes(String name) {
        return name.startsWith(ClassFiles.ACTIVEMQ) && changedClasses.contains(name.substring(ClassFiles.ACTIVEMQ.length()));
    }

    byte[] change(String name, byte[] file, ClassFiles classFiles) throws IOException {
        ClassPatch patch = new ClassPatch(file, classFiles);
        String simpleName = name.substring(name.lastIndexOf('/') + 1);
        patch.addMembers(simpleName + "Methods");
        if (this == FULL_PAGING && CONSUMER_PAGING.changes(name)) {
            patch.addMembers(simpleName + "HeadroomMethods");
        }
        if (name.endsWith("/MemoryUsage")) {
            patch.callLast("<init>", "createTracker");
        } else if (name.endsWith("/Queue")) {
            patch.callLast("<init>", "createPagingFields");
        } else if (name.endsWith("/QueueStorePrefetch")) {
            patch.callLast("<init>", "forgetCachedMessages");
        }
        return patch.toBytes();
    }

    /** Reads the feature's switch and, if that is on, tries the native methods that it needs. */
    void prepare(String property, String defaultValue, Runnable tryNativeMethods) {
        String value = System.getProperty(property, defaultValue);
        String word = word(value);
        if (List.of("false", "no", "off", "0").contains(word)) {
            isWanted = false;
            turnOff("it is turned off by -D" + property + "=" + value);
        } else if (this != CONSUMER_PAGING && !List.of("true", "yes", "on", "1", "").contains(word)) {
            turnOff("-D" + property + "=" + value + " is neither true nor false" + (this == PAGING ? " nor consumers" : ""));
        } else {
            try {
                tryNativeMethods.run();
            } catch (Throwable e) {
                turnOff((e instanceof ExceptionInInitializerError && e.getCause() != null ? e.getCause() : e).toString());
            }
        }
    }

    private static String word(String value) {
        return value.strip().toLowerCase(Locale.ROOT);
    }

    boolean isWanted() {
        return isWanted;
    }

    /** Only the first reason counts, since others follow from it. */
    void turnOff(String reason) {
        processProblem.compareAndSet(null, reason);
    }

    /** Returns why the classes of a loader must stay as they are. */
    Optional<String> problem(ClassLoader loader) {
        if (processProblem.get() != null) {
            return Optional.of(processProblem.get());
        }
        // Two threads may both do the dry run: a lock that is held while classes load can deadlock.
        Optional<String> problem = loaderProblems.get(loader);
        if (problem == null) {
            problem = this == COUNTER ? dryRun(loader) : COUNTER.problem(loader).or(() -> dryRun(loader));
            loaderProblems.put(loader, problem);
        }
        return problem;
    }

    private Optional<String> dryRun(ClassLoader loader) {
        ClassFiles classFiles = new ClassFiles(loader);
        try {
            for (String name : checkedCode) {
                classFiles.requireKnown(ClassFiles.ACTIVEMQ + name);
            }
            for (String name : changedClasses) {
                change(ClassFiles.ACTIVEMQ + name, classFiles.read(ClassFiles.ACTIVEMQ + name), classFiles);
            }
            return Optional.empty();
        } catch (IOException | RuntimeException | LinkageError e) {
            return Optional.of(e.toString());
        }
    }
}
