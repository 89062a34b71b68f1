package org.queuecore.activemq.internal;

/** What a {@code Queue} needs from a store cursor that leaves memory to producers. */
public interface HeadroomCursor {
    /** Whether the cache is off, but could still be on without the agent. */
    boolean isCacheOffEarly();
}
