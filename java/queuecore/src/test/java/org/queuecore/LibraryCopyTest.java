package org.queuecore;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.queuecore.SeparateJvm.expect;

import java.io.IOException;
import java.io.InputStream;
import java.lang.ref.Reference;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.Permission;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.EnabledForJreRange;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;

/** Tests how the jar's native library is copied to a temporary file and loaded from there. */
class LibraryCopyTest {
    private static final String WORKAROUND = "-Dqueuecore.tmpdir=";

    @TempDir
    private Path directory;

    /** Returns a path whose parent is a regular file, so that not even root can create a directory there. */
    private Path unwritableDirectory() throws IOException {
        return Files.createFile(directory.resolve("file")).resolve("tmp");
    }

    private List<String> files() {
        return List.of(directory.toFile().list());
    }

    @Test
    @DisabledOnOs(OS.WINDOWS)
    void theDirectoryMayBeALink() throws Exception {
        Path link = Files.createSymbolicLink(directory.resolve("link"), Files.createDirectory(directory.resolve("real")));
        SeparateJvm.run(TwoClassLoaders.class, "-Djava.io.tmpdir=" + link);
    }

    @Test
    @DisabledOnOs(OS.WINDOWS)
    void theCopyIsPrivate() throws Exception {
        SeparateJvm.run(WatchedCopy.class, "-Djava.io.tmpdir=" + directory);
        assertEquals(List.of(), files(), "after a failed copy");
    }

    @Test
    @DisabledOnOs(OS.WINDOWS)
    void noCopyRemains() throws Exception {
        SeparateJvm.run(TwoClassLoaders.class, "-Djava.io.tmpdir=" + directory);
        assertEquals(List.of(), files());
    }

    @Test
    @EnabledOnOs(OS.WINDOWS)
    void aLaterProcessDeletesOnlyStaleCopies() throws Exception {
        SeparateJvm.run(TwoClassLoaders.class, WORKAROUND + directory);
        List<String> copies = files();
        assertEquals(2, copies.size(), copies.toString());
        Path stale = Files.setLastModifiedTime(directory.resolve(copies.get(0)), FileTime.fromMillis(1000));
        Path recent = directory.resolve(copies.get(1));
        Path foreign = Files.setLastModifiedTime(Files.createFile(directory.resolve("queuecore_jni.dll")), FileTime.fromMillis(1000));
        SeparateJvm.run(TwoClassLoaders.class, WORKAROUND + directory);
        assertFalse(Files.exists(stale), "the stale copy exists");
        assertTrue(Files.exists(recent), "the recent copy exists");
        assertTrue(Files.exists(foreign), "the user's file exists");
    }

    @Test
    void aFailedWriteNamesTheWorkaround() throws Exception {
        SeparateJvm.run(FailedWrite.class, "-Djava.io.tmpdir=" + unwritableDirectory());
    }

    /** Simulates a noexec mount with an invalid library file, since both make {@code System.load} fail. */
    @Test
    void aFailedLoadNamesTheWorkaround() throws Exception {
        SeparateJvm.run(FailedLoad.class);
    }

    @Test
    void theWorkaroundWorksWithTwoClassLoaders() throws Exception {
        SeparateJvm.run(TwoClassLoaders.class, "-Djava.io.tmpdir=" + unwritableDirectory(),
                WORKAROUND + directory.resolve("new/directory"));
    }

    @Test
    @EnabledForJreRange(maxVersion = 17)
    void aSecurityPolicyNeedNotKnowTheProperty() throws Exception {
        SeparateJvm.run(HiddenProperty.class);
    }

    /** The new package name has the same length, so replacing it leaves the class files valid. */
    @Test
    void aRelocatedTrackerNamesTheCause() throws Exception {
        ClassLoader shaded = new ClassLoader(getClass().getClassLoader()) {
            @Override
            protected Class<?> findClass(String name) throws ClassNotFoundException {
                String file = name.replace("org.elsewhere", "org.queuecore").replace('.', '/') + ".class";
                try (InputStream original = getResourceAsStream(file)) {
                    String code = new String(original.readAllBytes(), ISO_8859_1).replace("org/queuecore", "org/elsewhere");
                    return defineClass(name, code.getBytes(ISO_8859_1), 0, code.length());
                } catch (IOException e) {
                    throw new ClassNotFoundException(name, e);
                }
            }
        };
        Class<?> type = shaded.loadClass("org.elsewhere.UsageTracker");
        Throwable cause = assertThrows(ReflectiveOperationException.class, () -> type.getConstructor(long.class).newInstance(1)).getCause();
        assertTrue(cause instanceof UnsatisfiedLinkError && cause.getMessage().contains("do not relocate"), cause.toString());
    }

    static final class TwoClassLoaders {
        public static void main(String[] arguments) throws ReflectiveOperationException {
            URL[] jar = {UsageTracker.class.getProtectionDomain().getCodeSource().getLocation()};
            List<ClassLoader> loaders = List.of(new URLClassLoader(jar, null), new URLClassLoader(jar, null));
            for (ClassLoader loader : loaders) {
                Class<?> type = loader.loadClass(UsageTracker.class.getName());
                Object tracker = type.getConstructor(long.class).newInstance(100);
                type.getMethod("increase", long.class).invoke(tracker, 40);
                expect(40, type.getMethod("percent").invoke(tracker));
            }
            Reference.reachabilityFence(loaders);
        }
    }

    /** A library stream that fails during the copy, with the temporary file's permissions as its error message. */
    static final class WatchedCopy extends InputStream {
        @Override
        public int read() throws IOException {
            Path copy = Path.of(System.getProperty("java.io.tmpdir")).toFile().listFiles()[0].toPath();
            throw new IOException(PosixFilePermissions.toString(Files.getPosixFilePermissions(copy)));
        }

        public static void main(String[] arguments) {
            LinkFailure.expectIn(() -> LibraryCopy.load(new WatchedCopy(), ".so"), "rw-------");
        }
    }

    static final class FailedWrite {
        public static void main(String[] arguments) {
            LinkFailure.expectInEachUse(WORKAROUND);
        }
    }

    static final class FailedLoad {
        public static void main(String[] arguments) {
            LinkFailure.expectIn(() -> LibraryCopy.load(InputStream.nullInputStream(), ".so"), WORKAROUND);
        }
    }

    @SuppressWarnings("removal")
    static final class HiddenProperty extends SecurityManager {
        @Override
        public void checkPermission(Permission permission) {
            if (permission.getName().equals("queuecore.tmpdir")) {
                throw new SecurityException(permission.getName());
            }
        }

        public static void main(String[] arguments) {
            System.setSecurityManager(new HiddenProperty());
            expect(100L, new UsageTracker(100).limit());
        }
    }
}
