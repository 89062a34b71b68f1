/**
 * Memory limits and backpressure for message brokers.
 *
 * <p>Start with {@link org.queuecore.UsageTracker}, the memory tracker, which counts the bytes in use against a limit
 * and lets producers wait for space. {@link org.queuecore.UsageStats} is a snapshot of a tracker for monitoring. All
 * public classes are thread-safe.
 *
 * <p>Trackers keep their state in native memory. Creating the first one loads a native library, and throws an
 * {@link java.lang.UnsatisfiedLinkError} if that fails. {@link org.queuecore.NativeLibrary} lists the supported
 * platforms and the places where the library is looked up.
 */
package org.queuecore;
