package org.queuecore.activemq;

import org.apache.activemq.broker.Broker;
import org.apache.activemq.broker.region.Destination;
import org.apache.activemq.broker.region.RegionBroker;
import org.apache.activemq.broker.region.TopicRegion;
import org.apache.activemq.usage.MemoryUsage;
import org.queuecore.activemq.internal.Gauge;
import org.queuecore.activemq.internal.Rules;

/** The methods that the agent puts into the store cursors of both queues and durable subscriptions. */
abstract class StorePrefetchMethods {
    protected Destination regionDestination;
    protected int memoryUsageHighWaterMark;

    /** The memory that all destinations share. Null if the rules do not apply: without a store, all messages are in memory. */
    private Gauge sharedMemory(Broker broker) {
        MemoryUsage parent = regionDestination.getMemoryUsage().getParent();
        return parent instanceof Gauge && broker != null && broker.getBrokerService().isPersistent() ? (Gauge) parent : null;
    }

    /** Pages that only the rules allow end before the destination's own limit, which would block its producers. */
    private boolean isNearOwnLimit() {
        return ((Gauge) regionDestination.getMemoryUsage()).hasReached(Math.max(memoryUsageHighWaterMark, Rules.ACTIVE_MARK));
    }

    /** The number of queues and durable subscriptions. Takes no lock. */
    private long countQueues(Broker broker) {
        Broker regions = broker.getBrokerService().getRegionBroker();
        if (!(regions instanceof RegionBroker)) {
            return 1;
        }
        Object topics = ((RegionBroker) regions).getTopicRegion();
        long subscriptions = topics instanceof TopicRegion ? ((TopicRegion) topics).getDurableSubscriptions().size() : 0;
        return ((RegionBroker) regions).getQueueRegion().getDestinationMap().size() + subscriptions;
    }
}
