package org.queuecore;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.queuecore.SeparateJvm.expect;

import java.time.Duration;
import java.util.Map;
import javax.management.JMException;
import javax.management.JMX;
import javax.management.MBeanServer;
import javax.management.MBeanServerFactory;
import javax.management.ObjectName;
import javax.management.openmbean.CompositeData;
import org.junit.jupiter.api.Test;

/** Checks that an application's MXBean can return {@link UsageStats} as an attribute. */
class JmxTest {
    private static final UsageStats STATS = new UsageStats(1, 2, 3, 4, 5, 6, 7, 8, 9, 10);

    private final MBeanServer server = MBeanServerFactory.newMBeanServer();

    /** A sample application MXBean, which is public because JMX requires a public interface. */
    public interface QueueMXBean {
        /**
         * Returns the value of the {@code Memory} attribute.
         *
         * @return the statistics
         */
        UsageStats getMemory();
    }

    private ObjectName register(QueueMXBean bean) throws JMException {
        return server.registerMBean(bean, new ObjectName("example:type=Queue")).getObjectName();
    }

    @Test
    void aConsoleSeesEachStatisticAsANumber() throws JMException {
        CompositeData data = (CompositeData) server.getAttribute(register(() -> STATS), "Memory");
        Map<String, Long> expected = Map.of("usage", 1L, "limit", 2L, "waiting", 3L, "waits", 4L, "waitedMicros", 5L,
                "oldestBytes", 6L, "oldestAgeMicros", 7L, "heldBytes", 8L, "refusals", 9L, "excessReleases", 10L);
        assertEquals(expected.keySet(), data.getCompositeType().keySet());
        expected.forEach((name, value) -> assertEquals(value, data.get(name), name));
        assertEquals(UsageStats.class.getFields().length, expected.size(), "each field needs a getter");
    }

    @Test
    void aProxyRebuildsTheStatistics() throws JMException {
        UsageStats copy = JMX.newMXBeanProxy(server, register(() -> STATS), QueueMXBean.class).getMemory();
        assertEquals(STATS.toString(), copy.toString());
        assertEquals(Duration.ofNanos(5000), copy.waited);
    }

    @Test
    void statisticsNeedNoJmxModule() throws Exception {
        SeparateJvm.run(WithoutJmx.class, "--limit-modules", "java.base,jdk.unsupported");
    }

    static final class WithoutJmx {
        public static void main(String[] arguments) throws ReflectiveOperationException {
            // Reflection, as a JSON library would use it, resolves the types in all public method signatures. This call
            // would therefore fail if any of those types required the JMX module.
            expect(100L, UsageStats.class.getMethod("getLimit").invoke(new UsageTracker(100).stats()));
        }
    }
}
