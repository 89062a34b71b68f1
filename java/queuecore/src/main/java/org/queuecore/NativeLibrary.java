package org.queuecore;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/**
 * The native library. It is the first of these:
 *
 * <ol>
 * <li>the file that the system property {@code queuecore.library} names. Only one class loader of a JVM can load a file
 * <li>the one in the jar. Each class loader loads a temporary copy, in the folder that the system property {@code queuecore.tmpdir}
 *     names, or else in {@code java.io.tmpdir}
 * <li>{@code libqueuecore_jni.so} in {@code java.library.path}, if the jar has none for this platform
 * </ol>
 *
 * <p>The released jar has libraries for x86-64 and aarch64: for Linux with glibc or musl and, for development, for macOS.
 * It also has one for development on Windows, for x86-64.
 */
public final class NativeLibrary {
    private static volatile String source;

    /**
     * The initializer of {@link Native} loads the library, so it must not wait for a virtual thread that has lost its carrier inside
     * {@link #loadUnlessLoaded}. A thread keeps its carrier in this initializer, and after a success nobody takes the monitor again.
     */
    private static final class FirstAttempt {
        static {
            try {
                loadUnlessLoaded();
            } catch (RuntimeException | Error e) {
                // The caller tries again, and gets the error then.
            }
        }

        /** The first call runs the initializer of this class. */
        static void once() {
        }
    }

    /**
     * Trackers make one attempt together, in this initializer. If each tried again, a virtual thread could lose its carrier inside
     * {@link #loadUnlessLoaded}, while threads that create a tracker in an initializer of their own keep all carriers and wait for it.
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
                return null; // A full heap or stack can pass, so the caller tries again.
            }
        }
    }

    private NativeLibrary() {
    }

    /**
     * Loads the library, unless it is loaded.
     *
     * @throws UnsatisfiedLinkError if it is missing, or does not work on this system; each call tries again
     */
    public static void load() {
        FirstAttempt.once();
        if (source == null) {
            loadUnlessLoaded();
        }
    }

    /** The same for a new tracker. After a failure it repeats the error, until a call of {@link #load} has succeeded. */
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

    /** Returns the path of the library for the first of these platforms that the jar has one for. */
    static Optional<String> resourceFor(List<String> platforms) {
        // No stream: if the heap is full while its classes are initialized, they stay broken for the whole JVM.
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
     * @return for example "0.3.0"
     * @throws UnsatisfiedLinkError as {@link #load} does
     */
    public static String version() {
        load();
        int version = Native.version();
        return (version >> 16) + "." + (version >> 8 & 0xff) + "." + (version & 0xff);
    }

    /**
     * Returns where the library is from.
     *
     * @return a file, a path in the jar, or "java.library.path"; null before it is loaded
     */
    public static String source() {
        return source;
    }
}
