package org.queuecore;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/**
 * Loads the native library from the jar. {@code System.load} requires a real file, so the library is copied to a
 * temporary file, which is deleted after loading. Each call creates its own copy, because the JVM does not let two
 * class loaders load the same file.
 */
final class LibraryCopy {
    private static final String DIRECTORY_PROPERTY = "queuecore.tmpdir";
    private static final String DEFAULT_DIRECTORY_PROPERTY = "java.io.tmpdir";
    private static final String PREFIX = "queuecore-jni-copy-";
    /**
     * The age at which a leftover copy may be deleted. A newer one may belong to a process that is about to load it.
     */
    private static final long STALE_AFTER_MILLIS = 600_000;

    private LibraryCopy() {
    }

    /**
     * Copies {@code library} to a temporary file, and loads that file.
     *
     * @param suffix the file name extension, such as ".so"
     * @throws UnsatisfiedLinkError if either step fails; the message tells the user how to choose another directory
     */
    static void load(InputStream library, String suffix) {
        String property = directoryProperty();
        Path directory = Path.of(System.getProperty(property));
        try {
            copyAndLoad(library, directory, suffix);
        } catch (IOException e) {
            throw failure("cannot copy the native library to " + property + ": " + e, directory, e);
        } catch (UnsatisfiedLinkError e) {
            throw failure(e.getMessage(), directory, e);
        }
    }

    private static String directoryProperty() {
        try {
            return System.getProperty(DIRECTORY_PROPERTY, "").isEmpty() ? DEFAULT_DIRECTORY_PROPERTY : DIRECTORY_PROPERTY;
        } catch (SecurityException e) {
            // A security policy should not have to grant access to an optional property that the application does not
            // set.
            return DEFAULT_DIRECTORY_PROPERTY;
        }
    }

    private static void copyAndLoad(InputStream library, Path directory, String suffix) throws IOException {
        // In a fresh ActiveMQ installation, the temporary directory does not exist yet. Check before creating it,
        // because Java 11's createDirectories fails on a symbolic link to a directory (JDK-8294193).
        if (!Files.isDirectory(directory)) {
            Files.createDirectories(directory);
        }
        Path copy = Files.createTempFile(directory, PREFIX, suffix);
        try {
            // Write into the existing file, which only its owner can access. Files.copy would replace it with a file
            // that has the default permissions.
            try (OutputStream file = Files.newOutputStream(copy, StandardOpenOption.WRITE)) {
                library.transferTo(file);
            }
            System.load(copy.toAbsolutePath().toString());
        } finally {
            if (!copy.toFile().delete()) {
                deleteStaleCopies(directory);
            }
        }
    }

    /**
     * Deletes the copies that earlier processes left behind. Windows cannot delete a loaded library, so a process there
     * cannot remove its own copy.
     */
    private static void deleteStaleCopies(Path directory) {
        File[] files = directory.toAbsolutePath().toFile().listFiles();
        if (files == null) {
            return;
        }
        for (File file : files) {
            if (file.getName().startsWith(PREFIX) && System.currentTimeMillis() - file.lastModified() > STALE_AFTER_MILLIS) {
                file.delete(); // On Windows, this fails harmlessly if a process still has the copy loaded.
            }
        }
    }

    private static Error failure(String reason, Path directory, Throwable cause) {
        return (Error) new UnsatisfiedLinkError(reason + ". If " + directory + " is read-only or mounted noexec, add -D"
                + DIRECTORY_PROPERTY + "=DIRECTORY with a directory that is writable and allows execution").initCause(cause);
    }
}
