/**
 * Memory limits and backpressure for message brokers.
 *
 * <p>Start with {@link org.queuecore.UsageTracker}, the memory tracker, which counts the bytes in use against a limit
 * and lets producers wait for space, either by blocking or with an {@link org.queuecore.Admission} on an event loop.
 * {@link org.queuecore.UsageStats} is a snapshot of a tracker for monitoring. All public classes are thread-safe.
 *
 * <p>Trackers keep their state in native memory. Creating the first one loads a native library, and throws an
 * {@link java.lang.UnsatisfiedLinkError} if that fails. {@link org.queuecore.NativeLibrary} lists the supported
 * platforms and the places where the library is looked up.
 *
 * <p><b>Hardened containers.</b> Each class loader extracts a temporary copy of the library from the jar, loads it and
 * deletes it. If {@code java.io.tmpdir} is read-only or mounted {@code noexec}, choose another directory with
 * {@code -Dqueuecore.tmpdir=DIRECTORY}. If no directory is both writable and executable, extract the library from the
 * jar's {@code native} directory, and pass {@code -Dqueuecore.library=FILE}; only one class loader per JVM can then load it.
 *
 * <p><b>Direct memory access.</b> To avoid a JNI call per message, {@code increase} and {@code decrease} update the
 * tracker's native memory directly; {@code admit}, {@code reserve} and their variants do use JNI. The jar uses
 * {@code sun.misc.Unsafe} before Java 22 and {@code java.lang.foreign} from then on, with no fallback.
 *
 * <ul>
 * <li>Include the module {@code jdk.unsupported} in a {@code jlink} image. Without it, creating a tracker throws
 *     {@code ExceptionInInitializerError} before Java 22. If the jar is on the module path, every Java version needs that
 *     module to start.
 * <li>Creating a tracker fails if native access is denied, for example by {@code --illegal-native-access=deny}. Java 22
 *     and 23 also deny it if you enable it only for other modules.
 * <li>{@code --sun-misc-unsafe-memory-access=deny} does not affect the tracker.
 * <li>A {@code StackOverflowError} during an update of the usage can, rarely, make the tracker or its ancestors miss
 *     that update, or delay its effect on reservations and waiting threads. Later updates are exact.
 * </ul>
 *
 * <p><b>Application servers.</b> Close all of your trackers when the application stops. An open tracker keeps the
 * callbacks of its pending requests alive, and one in a static field keeps a bundled jar's class loader alive.
 */
package org.queuecore;
