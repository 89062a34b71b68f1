/** No API. These types are public only because the methods that the agent puts into ActiveMQ's classes use them. */
package org.queuecore.activemq.internal;
