package org.queuecore;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.MINUTES;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.Future;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class OutOfMemoryTest {
    /** Runs in a JVM of its own. Frees a full heap object by object, so that each allocation of a wait fails once. */
    static final class FullHeap {
        private static final Object[] BALLAST = new Object[100_000];
        private static int objects;

        private static void fill() {
            for (int size = 1 << 16; size > 0; size /= 16) {
                try {
                    for (; ; objects++) {
                        BALLAST[objects] = new byte[size - 1];
                    }
                } catch (OutOfMemoryError e) {
                    // The smaller objects share the room of the last one.
                    if (size > 1) {
                        BALLAST[--objects] = null;
                    }
                }
            }
        }

        public static void main(String[] arguments) throws InterruptedException {
            UsageTracker tracker = new UsageTracker(1000);
            tracker.increase(1000);
            // Loads the classes.
            tracker.reserve(1, 1, MILLISECONDS);
            int errors = 0;
            for (int attempt = 0; attempt < 24; attempt++) {
                if (errors == 0) {
                    fill();
                }
                try {
                    tracker.reserve(1, 1, MILLISECONDS);
                } catch (OutOfMemoryError e) {
                    errors++;
                }
                BALLAST[--objects] = null;
            }
            while (objects > 0) {
                BALLAST[--objects] = null;
            }
            tracker.decrease(1000);
            if (errors == 0 || tracker.usage() != 0) {
                throw new AssertionError(errors + " errors have left " + tracker.usage() + " bytes");
            }
        }
    }

    /** Runs in a JVM of its own. The usage falls below a mark while the heap is full. */
    static final class NoticeOnFullHeap {
        public static void main(String[] arguments) throws Exception {
            UsageTracker broker = new UsageTracker(1000);
            UsageTracker queue = new UsageTracker(1000, broker);
            for (boolean isFull : new boolean[] {false, true}) {
                queue.increase(1000);
                Future<Void> below = queue.whenBelow(50);
                if (isFull) {
                    FullHeap.fill();
                }
                queue.decrease(1000);
                while (FullHeap.objects > 0) {
                    FullHeap.BALLAST[--FullHeap.objects] = null;
                }
                below.get();
                if (broker.usage() != 0) {
                    throw new AssertionError("the parent has kept " + broker.usage() + " bytes");
                }
            }
        }
    }

    /** Runs in a JVM of its own, which compiles methods and method handles meanwhile. That changes how much stack they need. */
    static final class FullStack {
        private static final UsageTracker BROKER = new UsageTracker(1000);
        private static final UsageTracker QUEUE = new UsageTracker(1000, BROKER);

        private static void decreaseAtTheEndOfTheStack() {
            try {
                decreaseAtTheEndOfTheStack();
            } catch (StackOverflowError e) {
                QUEUE.decrease(1000);
            }
        }

        public static void main(String[] arguments) {
            for (int round = 0; round < 500; round++) {
                QUEUE.increase(1000);
                decreaseAtTheEndOfTheStack();
                if (QUEUE.usage() != BROKER.usage()) {
                    throw new AssertionError("the levels have parted in round " + round);
                }
            }
        }
    }

    private static Path locationOf(Class<?> type) throws URISyntaxException {
        return Path.of(type.getProtectionDomain().getCodeSource().getLocation().toURI());
    }

    @Test
    void aWaitThatRunsOutOfMemoryLeavesNoRequest(@TempDir Path folder) throws Exception {
        runWithSmallHeap(FullHeap.class, folder);
    }

    @Test
    void aDecreaseOnAFullHeapReachesTheParentAndTheNotice(@TempDir Path folder) throws Exception {
        runWithSmallHeap(NoticeOnFullHeap.class, folder);
    }

    @Test
    void decreasesOnAFullStackKeepTheLevelsTogether(@TempDir Path folder) throws Exception {
        runWithSmallHeap(FullStack.class, folder);
    }

    private static void runWithSmallHeap(Class<?> main, Path folder) throws Exception {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        String classes = locationOf(UsageTracker.class) + File.pathSeparator + locationOf(FullHeap.class);
        Path log = folder.resolve("log");
        Process process = new ProcessBuilder(java, "-Xmx8m", "-Xss256k", "-XX:+UseSerialGC", "-XX:-UseTLAB", "-cp", classes,
                main.getName()).redirectErrorStream(true).redirectOutput(log.toFile()).start();
        try {
            assertTrue(process.waitFor(2, MINUTES), "the JVM hangs");
            assertEquals(0, process.exitValue(), Files.readString(log));
        } finally {
            process.destroyForcibly();
        }
    }
}
