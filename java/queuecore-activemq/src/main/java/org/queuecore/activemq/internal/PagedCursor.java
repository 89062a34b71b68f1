package org.queuecore.activemq.internal;

/** What a {@code Queue} needs from a store cursor that the agent has changed. */
public interface PagedCursor {
    /** Whether the cache is off, but could still be on without the agent. */
    boolean isCacheOffEarly();
}
