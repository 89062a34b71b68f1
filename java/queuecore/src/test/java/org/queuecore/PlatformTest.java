package org.queuecore;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.queuecore.SeparateJvm.expect;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests which native library is selected, and which error the application gets if none fits. */
class PlatformTest {
    private static final List<String> GLIBC = List.of("linux-x86_64");
    private static final List<String> MUSL = List.of("linux-musl-x86_64", "linux-x86_64");

    @TempDir
    private Path directory;

    /**
     * Returns the headers of an ELF executable that uses the given dynamic loader. The loader's path lies far from the
     * start of the file, as it does in an executable that patchelf has modified.
     */
    private static byte[] programWith(String loader) {
        byte[] path = (loader + "\0").getBytes(StandardCharsets.US_ASCII);
        int table = 64;
        int second = table + 56;
        int pathOffset = 10_000;
        ByteBuffer file = ByteBuffer.allocate(pathOffset + path.length).order(ByteOrder.LITTLE_ENDIAN);
        file.put(new byte[] {0x7f, 'E', 'L', 'F', 2, 1}).putLong(32, table).putShort(56, (short) 2);
        file.putInt(table, 6); // PT_PHDR
        file.putInt(second, 3).putLong(second + 8, pathOffset).putLong(second + 32, path.length); // PT_INTERP
        return file.position(pathOffset).put(path).array();
    }

    private List<String> platformsOf(byte[] program) throws IOException {
        return Platform.of("Linux", "amd64", Files.write(directory.resolve("java"), program).toString());
    }

    @Test
    void aLibraryOfAnotherVersionIsRefusedWithBothVersions() {
        String expected = "queuecore " + NativeLibrary.version() + " does not fit this jar, which is 0.0.1";
        LinkFailure.expectIn(() -> Native.checkVersion("0.0.1"), expected);
    }

    @Test
    void theLoaderOfTheProgramDecides() throws IOException {
        assertEquals(MUSL, platformsOf(programWith("/lib/ld-musl-x86_64.so.1")));
        assertEquals(GLIBC, platformsOf(programWith("/lib64/ld-linux-x86-64.so.2")));
        assertEquals(GLIBC, platformsOf(programWith("/opt/musl/ld-linux-x86-64.so.2")));
    }

    @Test
    void aMissingOrMalformedJvmExecutableFallsBackToTheGlibcLibrary() throws IOException {
        assertEquals(GLIBC, Platform.of("Linux", "amd64", directory.resolve("missing").toString()));
        assertEquals(GLIBC, platformsOf("#!/lib/ld-musl-x86_64.so.1".getBytes(StandardCharsets.US_ASCII)));
        for (int length : new int[] {0, 40, 130, 10_010}) {
            assertEquals(GLIBC, platformsOf(Arrays.copyOf(programWith("/lib/ld-musl-x86_64.so.1"), length)));
        }
    }

    @Test
    void anInterruptedThreadGetsTheSameAnswer() throws IOException {
        String program = Files.write(directory.resolve("java"), programWith("/lib/ld-musl-x86_64.so.1")).toString();
        Thread.currentThread().interrupt();
        try {
            assertEquals(MUSL, Platform.of("Linux", "amd64", program));
        } finally {
            Thread.interrupted();
        }
    }

    @Test
    void macOsHasTheNamesOfTheReleasedJar() {
        assertEquals(List.of("mac-os-x-aarch64"), Platform.of("Mac OS X", "aarch64", ""));
        assertEquals(List.of("mac-os-x-aarch64"), Platform.of("Mac OS X", "arm64", ""));
        assertEquals(List.of("mac-os-x-x86_64"), Platform.of("Mac OS X", "x86_64", ""));
        assertEquals("libqueuecore_jni.dylib", Platform.libraryFile("mac-os-x-aarch64"));
    }

    @Test
    void allVersionsOfWindowsShareALibraryUnlessTheJarHasTheirOwn() {
        assertEquals(List.of("windows-11-x86_64", "windows-x86_64"), Platform.of("Windows 11", "amd64", ""));
        assertEquals(List.of("windows-server-2022-x86_64", "windows-x86_64"), Platform.of("Windows Server 2022", "amd64", ""));
        assertEquals("queuecore_jni.dll", Platform.libraryFile("windows-x86_64"));
    }

    @Test
    void eachUseOnAnotherPlatformSaysWhy() throws Exception {
        SeparateJvm.run(OnFreeBsd.class);
    }

    @Test
    void eachUseOfAMissingFileSaysWhy() throws Exception {
        SeparateJvm.run(WithMissingFile.class, "-Dqueuecore.library=/missing.so");
    }

    static final class OnFreeBsd {
        public static void main(String[] arguments) {
            String system = System.getProperty("os.name").equals("Linux") ? "linux-" : "";
            // Initialize the JDK's file system while os.name still has its real value. Faking the name with a -D option
            // would take effect too early for that.
            Path.of("");
            System.setProperty("os.name", "FreeBSD");
            System.setProperty("os.arch", "amd64");
            LinkFailure.expectInEachUse("for freebsd-x86_64. This jar supports " + system);
        }
    }

    static final class WithMissingFile {
        public static void main(String[] arguments) {
            LinkFailure.expectInEachUse("missing.so");
            // Creating a tracker does not retry a failed load. An explicit load must still work afterwards, which shows
            // that no class initializer has failed.
            System.clearProperty("queuecore.library");
            LinkFailure.expectIn(() -> new UsageTracker(1), "missing.so");
            NativeLibrary.load();
            expect(100L, new UsageTracker(100).limit());
        }
    }
}
