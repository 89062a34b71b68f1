/**
 * Support classes for the code that the agent copies into ActiveMQ. They are not public API and may change in any
 * release. They are declared public only because the copied code runs in ActiveMQ's packages.
 *
 * <p>These classes must not refer to ActiveMQ's types, which the agent's class loader may be unable to see.
 */
package org.queuecore.activemq.internal;
