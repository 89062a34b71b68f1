package org.queuecore.activemq;

import java.util.Optional;
import org.queuecore.activemq.internal.Gauge;

/** Finds a broker's {@code MemoryUsage} by reflection, since the agent's class loader may not see ActiveMQ. */
final class BrokerMemory {
    private BrokerMemory() {
    }

    /**
     * Returns the memory usage of a {@code BrokerService}. The result is empty if the broker has not finished starting,
     * or if the agent is not active in that broker.
     *
     * @throws IllegalStateException if a reflective call to the broker fails
     */
    static Optional<Gauge> of(Object broker) {
        try {
            // getSystemUsage creates the store lazily. Calling it from a JMX thread during startup could race with the
            // thread that starts the broker, and create a second store.
            if (!(Boolean) call(broker, "broker.BrokerService", "isStarted")) {
                return Optional.empty();
            }
            Object system = call(broker, "broker.BrokerService", "getSystemUsage");
            Object memory = call(system, "usage.SystemUsage", "getMemoryUsage");
            return memory instanceof Gauge ? Optional.of((Gauge) memory) : Optional.empty();
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("queuecore cannot read the memory usage of " + broker, e);
        }
    }

    /** Calls a getter through ActiveMQ's public class {@code type}, because the target's class may not be public. */
    private static Object call(Object target, String type, String getter) throws ReflectiveOperationException {
        return Class.forName("org.apache.activemq." + type, false, target.getClass().getClassLoader()).getMethod(getter).invoke(target);
    }
}
