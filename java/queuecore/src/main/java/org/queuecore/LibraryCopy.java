package org.queuecore;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/** Loads a native library through a temporary file. Each call makes a new file, since class loaders cannot share one. */
final class LibraryCopy {
    private static final String FOLDER_PROPERTY = "queuecore.tmpdir";
    private static final String DEFAULT_FOLDER_PROPERTY = "java.io.tmpdir";
    private static final String PREFIX = "queuecore-jni-copy-";
    /** A younger copy may belong to a process that is about to load it. */
    private static final long STALE_AFTER_MILLIS = 600_000;

    private LibraryCopy() {
    }

    /** Throws an {@link UnsatisfiedLinkError} that names the cure for an unsuitable folder. {@code suffix} is such as ".so". */
    static void load(InputStream library, String suffix) {
        String property = folderProperty();
        Path folder = Path.of(System.getProperty(property));
        try {
            copyAndLoad(library, folder, suffix);
        } catch (IOException e) {
            throw failure("cannot copy the native library to " + property + ": " + e, folder, e);
        } catch (UnsatisfiedLinkError e) {
            throw failure(e.getMessage(), folder, e);
        }
    }

    private static String folderProperty() {
        try {
            return System.getProperty(FOLDER_PROPERTY, "").isEmpty() ? DEFAULT_FOLDER_PROPERTY : FOLDER_PROPERTY;
        } catch (SecurityException e) {
            return DEFAULT_FOLDER_PROPERTY; // A policy need not grant a property that the program does not use.
        }
    }

    private static void copyAndLoad(InputStream library, Path folder, String suffix) throws IOException {
        // A fresh installation of ActiveMQ names a folder that does not exist yet.
        // Ask first: in Java 11, createDirectories refuses a link to a folder (JDK-8294193).
        if (!Files.isDirectory(folder)) {
            Files.createDirectories(folder);
        }
        Path copy = Files.createTempFile(folder, PREFIX, suffix);
        try {
            // Files.copy would replace the private file with one that has the default permissions.
            try (OutputStream file = Files.newOutputStream(copy, StandardOpenOption.WRITE)) {
                library.transferTo(file);
            }
            System.load(copy.toAbsolutePath().toString());
        } finally {
            if (!copy.toFile().delete()) {
                deleteStaleCopies(folder);
            }
        }
    }

    /** Windows deletes no library that is loaded, so each process deletes the copies of processes that have ended. */
    private static void deleteStaleCopies(Path folder) {
        File[] files = folder.toAbsolutePath().toFile().listFiles();
        if (files == null) {
            return;
        }
        for (File file : files) {
            if (file.getName().startsWith(PREFIX) && System.currentTimeMillis() - file.lastModified() > STALE_AFTER_MILLIS) {
                file.delete(); // Fails while the copy is in use.
            }
        }
    }

    private static Error failure(String reason, Path folder, Throwable cause) {
        return (Error) new UnsatisfiedLinkError(reason + ". If " + folder + " is read-only or mounted noexec, add -D" + FOLDER_PROPERTY
                + "=FOLDER with a folder that is writable and allows execution").initCause(cause);
    }
}
