package org.queuecore.activemq;

import org.apache.activemq.broker.region.DurableTopicSubscription;
import org.queuecore.activemq.internal.HighUsageListener;

/**
 * The template that makes {@code DurableTopicSubscription} a {@link HighUsageListener}. ActiveMQ's listener resumes
 * dispatch when memory usage falls from 90 % or more, and ignores all other changes. Subclasses still receive every
 * change, because they may override the listener.
 */
abstract class DurableTopicSubscriptionMethods implements HighUsageListener {
    @Override
    public int lowestPercent() {
        return DurableTopicSubscription.class.equals(getClass()) ? 90 : 0;
    }
}
