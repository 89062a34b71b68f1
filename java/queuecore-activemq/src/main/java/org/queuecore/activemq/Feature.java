package org.queuecore.activemq;

import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;

/**
 * A set of ActiveMQ classes that the agent patches together or not at all. Patching a class {@code Foo} copies in the
 * members of its <em>template</em>, {@code FooMethods}; {@link ClassPatch#addMembers} gives the rules.
 *
 * <p>The JVM hands classes to the agent one at a time, as it loads them, but the patches depend on each other. For
 * example, a patched cursor casts its queue to an interface that only a patched queue implements. Before the first
 * class is patched, {@link #problem} therefore does a dry run on all the feature's class files. If the dry run fails,
 * none of those classes is patched. The result is cached per class loader, because each loader may have its own version
 * of ActiveMQ.
 *
 * <p>Any thread that loads a class may call these methods. The methods take no lock, because doing so could deadlock
 * with a class loader's own lock.
 */
enum Feature {
    /** Replaces the counter and lock in {@code MemoryUsage} with the memory tracker. All other features require it. */
    COUNTER(List.of("usage/MemoryUsage"), List.of("usage/Usage", "usage/MemoryUsage")),
    /**
     * Lets a send check the store and temporary storage limits without a lock while the usage percentage is unchanged.
     */
    STORE_LIMITS(List.of("usage/Usage"), List.of("usage/Usage")),
    /** Lets cursors compare the memory usage with a threshold without computing the exact percentage. */
    CURSOR_THRESHOLDS(List.of("broker/region/cursors/AbstractPendingMessageCursor"),
            List.of("broker/region/cursors/AbstractPendingMessageCursor")),
    /** Lets the memory tracker skip notifications at low usage, which ActiveMQ's own listeners would ignore. */
    LISTENER_THRESHOLDS(
            List.of("broker/region/cursors/FilePendingMessageCursor", "broker/region/DurableTopicSubscription"),
            List.of("broker/region/cursors/FilePendingMessageCursor.onUsageChanged",
                    "broker/region/DurableTopicSubscription.onUsageChanged")),
    /**
     * {@code paging=consumers}: queues that lack memory borrow from the reserve pool, or are woken once they can read.
     */
    CONSUMER_PAGING(List.of("broker/region/Queue", "broker/region/cursors/QueueStorePrefetch"),
            List.of("broker/region/cursors/AbstractPendingMessageCursor", "broker/region/cursors/AbstractStoreCursor",
                    "broker/region/cursors/QueueStorePrefetch", "broker/region/Queue.registerCallbackForNotFullNotification")),
    /**
     * {@code paging=true}: extends {@link #CONSUMER_PAGING} with the {@code FooHeadroomMethods} templates, which keep
     * memory free for producers, and with read-ahead for durable subscribers.
     */
    FULL_PAGING(List.of("broker/region/Queue", "broker/region/cursors/QueueStorePrefetch",
                    "broker/region/cursors/TopicStorePrefetch"),
            List.of("broker/region/cursors/AbstractPendingMessageCursor", "broker/region/cursors/AbstractStoreCursor",
                    "broker/region/cursors/QueueStorePrefetch", "broker/region/cursors/TopicStorePrefetch",
                    "broker/region/Queue.registerCallbackForNotFullNotification"));

    static final String PAGING_SWITCH = "queuecore.paging";
    /** The paging mode selected for this JVM. {@link #prepare} decides separately whether paging is enabled at all. */
    static final Feature PAGING =
            normalized(System.getProperty(PAGING_SWITCH, "")).equals("consumers") ? CONSUMER_PAGING : FULL_PAGING;

    private final List<String> changedClasses;
    /**
     * The classes and methods whose behaviour the templates rely on, and whose checksums must therefore be known. They
     * must include every method that a template replaces without calling it. For other code, the agent only checks that
     * the members it uses exist. Both checks read the original class files, so they do not see changes made by other
     * agents.
     */
    private final List<String> checkedCode;
    /** The reason why the feature is disabled in the whole JVM, or null if it is not. */
    private final AtomicReference<String> processProblem = new AtomicReference<>();
    /** The result of each class loader's dry run: the reason why it failed, or empty if it succeeded. */
    private final LoaderMap<Optional<String>> loaderProblems = new LoaderMap<>();
    private volatile boolean isWanted = true;

    Feature(List<String> changedClasses, List<String> checkedCode) {
        this.changedClasses = changedClasses;
        this.checkedCode = checkedCode;
    }

    /** Returns the feature that patches the class with this internal name, or null if there is none. */
    static Feature thatChanges(String name) {
        for (Feature feature : List.of(COUNTER, STORE_LIMITS, CURSOR_THRESHOLDS, LISTENER_THRESHOLDS, PAGING)) {
            if (feature.changes(name)) {
                return feature;
            }
        }
        return null;
    }

    List<String> checkedCode() {
        return checkedCode;
    }

    private boolean changes(String name) {
        return name.startsWith(ClassFiles.ACTIVEMQ) && changedClasses.contains(name.substring(ClassFiles.ACTIVEMQ.length()));
    }

    /**
     * Applies this feature's templates to a class file, and returns the patched file.
     *
     * @throws IncompatibleClassChangeError if a template uses a member that this version of ActiveMQ lacks, or would
     *         discard a method that has no checksum
     */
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
        String shortName = name.substring(ClassFiles.ACTIVEMQ.length());
        for (String method : patch.discardedMethods()) {
            if (!checkedCode.contains(shortName) && !checkedCode.contains(shortName + "." + method)) {
                throw new IncompatibleClassChangeError("the agent does not know ActiveMQ's " + simpleName + "." + method);
            }
        }
        return patch.toBytes();
    }

    /**
     * Reads the system property that enables this feature and, if the property is on, runs {@code tryNativeMethods} to
     * test the native library. Disables the feature if the property is off or invalid, or if the test throws. The agent
     * calls this at startup, before it patches any class.
     */
    void prepare(String property, String defaultValue, Runnable tryNativeMethods) {
        String value = System.getProperty(property, defaultValue);
        String normalized = normalized(value);
        if (List.of("false", "no", "off", "0").contains(normalized)) {
            isWanted = false;
            turnOff("it is turned off by -D" + property + "=" + value);
        } else if (this != CONSUMER_PAGING && !List.of("true", "yes", "on", "1", "").contains(normalized)) {
            turnOff("-D" + property + "=" + value + " is neither true nor false" + (this == PAGING ? " nor consumers" : ""));
        } else {
            try {
                tryNativeMethods.run();
            } catch (Throwable e) {
                turnOff((e instanceof ExceptionInInitializerError && e.getCause() != null ? e.getCause() : e).toString());
            }
        }
    }

    private static String normalized(String value) {
        return value.strip().toLowerCase(Locale.ROOT);
    }

    /**
     * Returns whether the configuration asks for this feature, even if the feature has failed. The result is false only
     * if its system property is off.
     */
    boolean isWanted() {
        return isWanted;
    }

    /** Disables the feature in the whole JVM. Only the first reason is kept, because later ones follow from it. */
    void turnOff(String reason) {
        processProblem.compareAndSet(null, reason);
    }

    /** Returns the reason why this feature cannot patch the classes of {@code loader}, or empty if it can. */
    Optional<String> problem(ClassLoader loader) {
        if (processProblem.get() != null) {
            return Optional.of(processProblem.get());
        }
        // Two class-loading threads may both miss the cache and repeat the dry run, which is harmless. A lock around
        // the dry run would be held while classes load, and could deadlock with a class loader's own lock.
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
