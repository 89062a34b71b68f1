package org.queuecore;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/**
 * Loads the native library, from the first of these sources that applies:
 *
 * <ol>
 * <li>The file that the system property {@code queuecore.library} names. Only one class loader per JVM can load a given
 *     file.
 * <li>The library in the jar. Each class loader loads its own temporary copy, from the directory that the system
 *     property {@code queuecore.tmpdir} names, or else from {@code java.io.tmpdir}.
 * <li>{@code libqueuecore_jni.so} in {@code java.library.path}, if the jar has no library for this platform.
 * </ol>
 *
 * <p>The released jar has libraries for x86-64 and aarch64: for Linux with glibc or musl and, for development, for macOS.
 * It also has one for development on Windows, for x86-64.
 */
public final class NativeLibrary {
    private static volatile String source;

    /**
     * Makes the first attempt to load the library. The initializer of {@link Native} loads the library too, and must
     * not wait for a virtual thread that was unmounted inside {@link #loadUnlessLoaded}. A class initializer pins its
     * thread to the carrier, which rules that out, and after a successful attempt no thread takes the monitor again.
     */
    private static final class FirstAttempt {
        static {
            try {
                loadUnlessLoaded();
            } catch (RuntimeException | Error e) {
                // The caller retries, and receives the error from that attempt.
            }
        }

        /** The first call runs the initializer of this class. */
        static void once() {
        }
    }

    /**
     * Makes a single attempt on behalf of all trackers. If each tracker retried, a virtual thread could be unmounted
     * inside {@link #loadUnlessLoaded}, while threads that create a tracker in their own class initializers pinned all
     * carriers and waited for it.
     */
    private static final class AttemptOfTrackers {
        static final UnsatisfiedLinkError FAILURE = attempt();

        private static UnsatisfiedLinkError attempt() {
            try {
                load();
                return null;
            } catch (UnsatisfiedLinkError e) {
                return e;
            } catch (RuntimeException | Error e) {
                return null; // A full heap or stack may be temporary, so let the caller retry.
            }
        }
    }

    private NativeLibrary() {
    }

    /**
     * Loads the library, unless it is already loaded.
     *
     * @throws UnsatisfiedLinkError if the library is missing or does not work on this system; each call retries
     */
    public static void load() {
        FirstAttempt.once();
        if (source == null) {
            loadUnlessLoaded();
        }
    }

    /**
     * Loads the library for a new tracker. After a failure, this method rethrows the error until a call of
     * {@link #load} has succeeded.
     */
    static void loadForTracker() {
        UnsatisfiedLinkError failure = source == null ? AttemptOfTrackers.FAILURE : null;
        if (failure != null) {
            throw (Error) new UnsatisfiedLinkError(failure.getMessage()).initCause(failure);
        }
        load();
    }

    private static synchronized void loadUnlessLoaded() {
        if (source != null) {
            return;
        }
        String file = System.getProperty("queuecore.library");
        if (file != null) {
            System.load(Path.of(file).toAbsolutePath().toString());
            source = file;
            return;
        }
        List<String> platforms = Platform.current();
        Optional<String> resource = resourceFor(platforms);
        try {
            if (resource.isPresent()) {
                loadResource(resource.get());
                source = "jar:" + resource.get();
            } else {
                System.loadLibrary("queuecore_jni");
                source = "java.library.path";
            }
        } catch (UnsatisfiedLinkError e) {
            StringBuilder packed = new StringBuilder();
            for (String platform : Platform.RELEASED) {
                if (isInJar(platform)) {
                    packed.append(packed.length() == 0 ? "" : ", ").append(platform);
                }
            }
            throw (Error) new UnsatisfiedLinkError("queuecore cannot load a native library for " + platforms.get(0)
                    + ". This jar supports " + (packed.length() == 0 ? "none of " + Platform.RELEASED : packed)
                    + ". Cause: " + e.getMessage()).initCause(e);
        }
    }

    /** Returns the resource path of the library for the first of these platforms that the jar supports. */
    static Optional<String> resourceFor(List<String> platforms) {
        // Avoid streams: if the heap is full while their classes are initialized, they stay unusable in the whole JVM.
        for (String platform : platforms) {
            if (isInJar(platform)) {
                return Optional.of(resource(platform));
            }
        }
        return Optional.empty();
    }

    private static String resource(String platform) {
        return "/native/" + platform + "/" + Platform.libraryFile(platform);
    }

    private static boolean isInJar(String platform) {
        return NativeLibrary.class.getResource(resource(platform)) != null;
    }

    private static void loadResource(String resource) {
        try (InputStream library = NativeLibrary.class.getResourceAsStream(resource)) {
            LibraryCopy.load(library, resource.substring(resource.lastIndexOf('.')));
        } catch (IOException e) {
            throw (Error) new UnsatisfiedLinkError("cannot close " + resource + ": " + e).initCause(e);
        }
    }

    /**
     * Returns the version of the library.
     *
     * @return for example "0.4.0"
     * @throws UnsatisfiedLinkError as {@link #load} does
     */
    public static String version() {
        load();
        int version = Native.version();
        return (version >> 16) + "." + (version >> 8 & 0xff) + "." + (version & 0xff);
    }

    /**
     * Returns where the library was loaded from.
     *
     * @return a file, a path in the jar, or "java.library.path"; null before it is loaded
     */
    public static String source() {
        return source;
    }
}
