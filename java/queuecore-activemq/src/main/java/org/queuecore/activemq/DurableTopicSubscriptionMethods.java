package org.queuecore.activemq;

import org.apache.activemq.broker.region.DurableTopicSubscription;
import org.queuecore.activemq.internal.HighUsageListener;

/** The method that the agent puts into a durable subscription, which dispatches when the usage falls from 90 % or more. */
abstract class DurableTopicSubscriptionMethods implements HighUsageListener {
    @Override
    public int lowestPercent() {
        return DurableTopicSubscription.class.equals(getClass()) ? 90 : 0;
    }
}
