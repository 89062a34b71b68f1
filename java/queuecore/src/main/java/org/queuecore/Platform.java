package org.queuecore;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Locale;

/**
 * Determines which of the jar's native libraries fits this process. The jar has one directory per platform, with a name
 * such as {@code linux-musl-x86_64}. System properties give the operating system and the CPU architecture, but do not
 * distinguish glibc from musl, so on Linux this class also reads the ELF headers of the JVM's executable.
 */
final class Platform {
    /** The platforms for which {@code scripts/dist.sh} builds a native library. */
    static final List<String> RELEASED = List.of("linux-x86_64", "linux-aarch64", "linux-musl-x86_64", "linux-musl-aarch64",
            "mac-os-x-x86_64", "mac-os-x-aarch64", "windows-x86_64");

    // From <elf.h>: the magic bytes of a 64-bit little-endian ELF file, and field offsets in Elf64_Ehdr and Elf64_Phdr.
    private static final String ELF_64_LITTLE_ENDIAN = "\177ELF\2\1";
    private static final int E_PHOFF = 32;
    private static final int E_PHNUM = 56;
    private static final int P_OFFSET = 8;
    private static final int P_FILESZ = 32;
    private static final int PROGRAM_HEADER_BYTES = 56;
    private static final int PT_INTERP = 3;
    private static final int PATH_MAX = 4096;

    private Platform() {
    }

    /** Returns the platform names whose libraries may work in this process, best match first. */
    static List<String> current() {
        return of(System.getProperty("os.name"), System.getProperty("os.arch"), "/proc/self/exe");
    }

    /**
     * Returns the platform names, best match first, for the given values of {@code os.name} and {@code os.arch} and the
     * given path of the JVM's executable.
     */
    static List<String> of(String osName, String osArch, String executable) {
        String system = osName.toLowerCase(Locale.ROOT).replace(' ', '-');
        String arch = osArch.replace("amd64", "x86_64").replace("arm64", "aarch64");
        String plain = system + "-" + arch;
        if (system.startsWith("windows-")) {
            // On Windows, os.name includes a version, as in "Windows 11", but one released library covers all versions.
            return List.of(plain, "windows-" + arch);
        }
        // On musl, fall back to the name without "musl", which a locally built jar uses regardless of the C library.
        return system.equals("linux") && usesMusl(executable) ? List.of("linux-musl-" + arch, plain) : List.of(plain);
    }

    /** Returns the file name of the native library on the given platform. */
    static String libraryFile(String platform) {
        if (platform.startsWith("windows-")) {
            return "queuecore_jni.dll";
        }
        return platform.startsWith("mac-os-x-") ? "libqueuecore_jni.dylib" : "libqueuecore_jni.so";
    }

    /**
     * Returns whether the executable is linked against musl. Looking for musl on the system would be unreliable,
     * because Debian can have musl installed, and Alpine can have glibc.
     */
    private static boolean usesMusl(String executable) {
        // Avoid FileChannel, whose reads fail if the calling thread has been interrupted.
        try (RandomAccessFile file = new RandomAccessFile(executable, "r")) {
            return dynamicLoader(file).contains("/ld-musl-");
        } catch (IOException | SecurityException e) {
            return false; // The executable is unreadable, so assume glibc, which is more common.
        }
    }

    /** Returns the path of the executable's dynamic loader, or "" if it has none or is not 64-bit little-endian ELF. */
    private static String dynamicLoader(RandomAccessFile file) throws IOException {
        if (!text(read(file, 0, ELF_64_LITTLE_ENDIAN.length())).equals(ELF_64_LITTLE_ENDIAN)) {
            return "";
        }
        long table = read(file, E_PHOFF, Long.BYTES).getLong();
        int count = read(file, E_PHNUM, Short.BYTES).getChar();
        for (long i = 0; i < count; i++) {
            ByteBuffer header = read(file, table + i * PROGRAM_HEADER_BYTES, PROGRAM_HEADER_BYTES);
            long length = header.getLong(P_FILESZ);
            if (header.getInt(0) == PT_INTERP && length > 0 && length <= PATH_MAX) {
                return text(read(file, header.getLong(P_OFFSET), (int) length));
            }
        }
        return "";
    }

    private static ByteBuffer read(RandomAccessFile file, long position, int length) throws IOException {
        byte[] bytes = new byte[length];
        file.seek(position);
        file.readFully(bytes);
        return ByteBuffer.wrap(bytes).order(ByteOrder.LITTLE_ENDIAN);
    }

    private static String text(ByteBuffer bytes) {
        return new String(bytes.array(), StandardCharsets.ISO_8859_1);
    }
}
