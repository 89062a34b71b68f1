package org.queuecore.activemq;

import java.lang.management.ManagementFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.WeakHashMap;
import java.util.stream.Stream;
import javax.management.MBeanServer;
import javax.management.ObjectName;
import org.queuecore.NativeLibrary;
import org.queuecore.UsageTracker;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.PagingEvent;
import org.queuecore.activemq.internal.WaitTimer;

/** Reports the agent's status in the broker's log and through JMX. */
public final class Status implements BrokerMemoryMXBean {
    /** The running brokers, keyed by their {@code BrokerService}. */
    private static final Map<Object, Status> RUNNING = new WeakHashMap<>();

    private final boolean isActive;
    private final boolean isPagingActive;
    private final String text;

    private Status(ClassLoader loader) throws ClassNotFoundException {
        isActive = Gauge.class.isAssignableFrom(Class.forName("org.apache.activemq.usage.MemoryUsage", true, loader));
        Optional<String> pagingProblem = Feature.PAGING.problem(loader);
        isPagingActive = isActive && pagingProblem.isEmpty();
        if (isActive) {
            String paging = !Feature.PAGING.isWanted() ? "off; -Dqueuecore.paging=consumers turns it on"
                    : pagingProblem.map(problem -> "not active: " + problem).orElse("active in mode " + getPagingMode());
            text = "queuecore " + NativeLibrary.version() + " counts the memory of this broker. Native library: "
                    + NativeLibrary.source() + ". Paging is " + paging;
        } else {
            text = "queuecore is not active, and this broker counts its memory as usual: "
                    + Feature.COUNTER.problem(loader).orElse("the class loader of MemoryUsage does not see the agent");
        }
    }

    /**
     * Called when a broker starts.
     *
     * @param broker the {@code BrokerService}
     */
    public static synchronized void report(Object broker) {
        // ActiveMQ may call `start` several times.
        if (RUNNING.containsKey(broker)) {
            return;
        }
        ClassLoader loader = broker.getClass().getClassLoader();
        try {
            Status status = new Status(loader);
            RUNNING.put(broker, status);
            boolean isAsWanted = status.isActive && status.isPagingActive == Feature.PAGING.isWanted();
            log(loader, isAsWanted ? "info" : "warn", status.text);
            status.register();
        } catch (Exception | LinkageError e) {
            System.err.println("queuecore: cannot report its status: " + e);
        }
    }

    /**
     * Called when a broker stops.
     *
     * @param broker the {@code BrokerService}
     */
    public static synchronized void reportStop(Object broker) {
        Status status = RUNNING.remove(broker);
        if (status == null || !status.isPagingActive) {
            return;
        }
        try {
            log(broker.getClass().getClassLoader(), "info", "queuecore paging has helped: " + status.getReadsHelped()
                    + " reads, " + status.getQueuesWoken() + " queues woken, " + status.getCachesStopped()
                    + " caches stopped, " + status.getExpiryScansLimited() + " expiry scans limited");
        } catch (ReflectiveOperationException | LinkageError e) {
            System.err.println("queuecore: cannot report its status: " + e);
        }
    }

    /** Finds SLF4J through the broker's class loader, because the agent's jar does not contain it. */
    private static void log(ClassLoader loader, String level, String text) throws ReflectiveOperationException {
        Object logger = Class.forName("org.slf4j.LoggerFactory", true, loader)
                .getMethod("getLogger", String.class)
                .invoke(null, "org.queuecore");
        Class.forName("org.slf4j.Logger", true, loader)
                .getMethod(level, String.class)
                .invoke(logger, text);
    }

    private void register() throws javax.management.JMException {
        MBeanServer server = ManagementFactory.getPlatformMBeanServer();
        ObjectName name = new ObjectName("org.queuecore:type=UsageTracker");
        if (server.isRegistered(name)) {
            server.unregisterMBean(name);
        }
        server.registerMBean(this, name);
    }

    private static synchronized List<Object> runningBrokers() {
        return new ArrayList<>(RUNNING.keySet());
    }

    /** Several brokers can share one {@code MemoryUsage}, which must be counted only once. */
    private static Stream<Gauge> memories() {
        return runningBrokers().stream().map(BrokerMemory::of).flatMap(Optional::stream).distinct();
    }

    @Override
    public long getUsedBytes() {
        return memories().mapToLong(Gauge::getUsage).sum();
    }

    @Override
    public long getLimitBytes() {
        return memories().mapToLong(Gauge::getLimit).sum();
    }

    @Override
    public boolean isProducerWaiting() {
        return memories().map(Gauge::waitTimer).anyMatch(WaitTimer::isRunning);
    }

    @Override
    public long getProducerWaitMillis() {
        return memories().map(Gauge::waitTimer).distinct().mapToLong(WaitTimer::millis).sum();
    }

    @Override
    public boolean isActive() {
        return isActive;
    }

    @Override
    public String getStatus() {
        return text;
    }

    @Override
    public long getTrackers() {
        return isActive ? UsageTracker.count() : 0;
    }

    @Override
    public boolean isPagingActive() {
        return isPagingActive;
    }

    @Override
    public String getPagingMode() {
        if (!isPagingActive) {
            return "off";
        }
        return Feature.PAGING == Feature.CONSUMER_PAGING ? "consumers" : "true";
    }

    @Override
    public long getReadsHelped() {
        return PagingEvent.READ_HELPED.count();
    }

    @Override
    public long getQueuesWoken() {
        return PagingEvent.QUEUE_WOKEN.count();
    }

    @Override
    public long getCachesStopped() {
        return PagingEvent.CACHE_STOPPED.count();
    }

    @Override
    public long getExpiryScansLimited() {
        return PagingEvent.EXPIRY_LIMITED.count();
    }
}
