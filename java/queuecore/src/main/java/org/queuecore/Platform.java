package org.queuecore;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Locale;

/** Names of platforms, such as {@code linux-musl-x86_64}. The jar has a folder of that name for each native library. */
final class Platform {
    /** Those for which {@code scripts/dist.sh} builds a library. */
    static final List<String> RELEASED = List.of("linux-x86_64", "linux-aarch64", "linux-musl-x86_64", "linux-musl-aarch64",
            "mac-os-x-x86_64", "mac-os-x-aarch64", "windows-x86_64");

    // From <elf.h>: the start of a little-endian file for 64 bits, and the offsets of fields in Elf64_Ehdr and Elf64_Phdr.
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

    /** Returns the platform of this process, and after it any other one whose library is worth a try. */
    static List<String> current() {
        return of(System.getProperty("os.name"), System.getProperty("os.arch"), "/proc/self/exe");
    }

    /** The same for a program file, on a system with these values of {@code os.name} and {@code os.arch}. */
    static List<String> of(String osName, String osArch, String executable) {
        String system = osName.toLowerCase(Locale.ROOT).replace(' ', '-');
        String arch = osArch.replace("amd64", "x86_64").replace("arm64", "aarch64");
        String plain = system + "-" + arch;
        if (system.startsWith("windows-")) {
            // The name has a version, as in "Windows 11". The released library serves all versions.
            return List.of(plain, "windows-" + arch);
        }
        // A jar that was built for one machine has its library under the plain name, whatever the C library is.
        return system.equals("linux") && usesMusl(executable) ? List.of("linux-musl-" + arch, plain) : List.of(plain);
    }

    /** Returns the name of the library's file on a platform. */
    static String libraryFile(String platform) {
        if (platform.startsWith("windows-")) {
            return "queuecore_jni.dll";
        }
        return platform.startsWith("mac-os-x-") ? "libqueuecore_jni.dylib" : "libqueuecore_jni.so";
    }

    /** The program decides, not the system: Debian can have musl installed, and Alpine can have glibc. */
    private static boolean usesMusl(String executable) {
        // No channel, since that fails in a thread that has been interrupted.
        try (RandomAccessFile file = new RandomAccessFile(executable, "r")) {
            return dynamicLoader(file).contains("/ld-musl-");
        } catch (IOException | SecurityException e) {
            return false; // glibc is more likely.
        }
    }

    /** Returns the path of the loader that an ELF program asks for, or "". */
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
