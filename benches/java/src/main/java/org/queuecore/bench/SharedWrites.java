package org.queuecore.bench;

import java.io.IOException;
import java.lang.reflect.Field;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.atomic.LongAdder;
import java.util.jar.JarFile;
import org.apache.activemq.usage.MemoryUsage;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.InsnList;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.VarInsnNode;

/** Counts how many changes of the broker's tracker write shared memory, with an instrumented copy of {@code UsageTracker}. */
public final class SharedWrites {
    private static final LongAdder COUNTS = new LongAdder();
    private static final LongAdder SHARED = new LongAdder();
    private static volatile boolean isInstrumented;
    private static volatile long brokerTracker;

    private SharedWrites() {
    }

    /** Writes that copy into a folder, which must precede the agent on the class path. */
    static void writeCountingTracker(String agentJar, Path folder) throws IOException {
        String name = "org/queuecore/UsageTracker.class";
        ClassNode tracker = new ClassNode();
        try (JarFile jar = new JarFile(agentJar)) {
            new ClassReader(jar.getInputStream(jar.getEntry(name))).accept(tracker, 0);
        }
        Map.of("increaseLevel", "onCount", "increaseTotal", "onSharedWrite").forEach((counted, hook) -> {
            InsnList code = tracker.methods.stream().filter(method -> method.name.equals(counted)).findAny().orElseThrow().instructions;
            code.insert(new MethodInsnNode(Opcodes.INVOKESTATIC, Type.getInternalName(SharedWrites.class), hook, "(J)V"));
            code.insert(new VarInsnNode(Opcodes.LLOAD, 0));
        });
        ClassWriter writer = new ClassWriter(0);
        tracker.accept(writer);
        Files.createDirectories(folder.resolve(name).getParent());
        Files.write(folder.resolve(name), writer.toByteArray());
    }

    public static void onCount(long tracker) {
        if (tracker == brokerTracker) {
            COUNTS.increment();
        } else if (!isInstrumented) {
            isInstrumented = true;
        }
    }

    public static void onSharedWrite(long tracker) {
        if (tracker == brokerTracker) {
            SHARED.increment();
        }
    }

    /** Watches a running load. Prints the percentage of shared writes if they are counted, and otherwise messages per second. */
    static void printResult(MemoryUsage broker, LongAdder messages, long millis) throws Exception {
        if (isInstrumented) {
            brokerTracker = (Long) field(field(broker, "tracker"), "address");
        }
        long before = messages.sum();
        long start = System.nanoTime();
        Thread.sleep(millis);
        double rate = (messages.sum() - before) * 1e9 / (System.nanoTime() - start);
        System.out.println("result " + (isInstrumented ? 100.0 * SHARED.sum() / COUNTS.sum() : rate));
    }

    private static Object field(Object owner, String name) throws ReflectiveOperationException {
        Field field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }
}
