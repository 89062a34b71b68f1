package org.queuecore.activemq;

import java.util.Optional;
import org.queuecore.activemq.internal.Gauge;

/** Finds a broker's {@code MemoryUsage} by reflection, since the agent's class loader may not see ActiveMQ. */
final class BrokerMemory {
    private BrokerMemory() {
    }

    /** Returns nothing if the {@code BrokerService} has not finished its start, or if the agent is not active in it. */
    static Optional<Gauge> of(Object broker) {
        try {
            // Before that, getSystemUsage could create a second store beside that of the thread which starts the broker.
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

    /** Looks the getter up in ActiveMQ's class, since a subclass need not be public. */
    private static Object call(Object target, String type, String getter) throws ReflectiveOperationException {
        return Class.forName("org.apache.activemq." + type, false, target.getClass().getClassLoader()).getMethod(getter).invoke(target);
    }
}
