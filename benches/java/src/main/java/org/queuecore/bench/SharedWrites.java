package org.queuecore.bench;

import java.io.IOException;
import java.lang.reflect.Field;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.concurrent.atomic.LongAdder;
import java.util.jar.JarFile;
import org.apache.activemq.usage.MemoryUsage;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.InsnList;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.VarInsnNode;

/** Counts how many changes of the broker's tracker write shared memory, with instrumented copies of its classes. */
public final class SharedWrites {
    private static final LongAdder COUNTS = new LongAdder();
    private static final LongAdder SHARED = new LongAdder();
    private static volatile boolean isInstrumented;
    private static volatile long brokerTracker;

    private SharedWrites() {
    }

    /** Writes those copies into a folder, which must precede the agent on the class path. */
    static void writeCountingTracker(String agentJar, Path folder) throws IOException {
        try (JarFile jar = new JarFile(agentJar)) {
            instrument(jar, "org/queuecore/Counter.class", "add", folder, new VarInsnNode(Opcodes.ALOAD, 0),
                    new FieldInsnNode(Opcodes.GETFIELD, "org/queuecore/Counter", "address", "J"), callOf("onCount"));
            // Only the total is changed so, and it is at the address of the tracker.
            instrument(jar, "org/queuecore/Memory.class", "getAndAddLong", folder, new VarInsnNode(Opcodes.LLOAD, 0),
                    callOf("onSharedWrite"));
        }
    }

    private static MethodInsnNode callOf(String hook) {
        return new MethodInsnNode(Opcodes.INVOKESTATIC, Type.getInternalName(SharedWrites.class), hook, "(J)V");
    }

    /** Lets a method begin with more instructions. */
    private static void instrument(JarFile jar, String file, String counted, Path folder, AbstractInsnNode... first)
            throws IOException {
        ClassNode type = new ClassNode();
        new ClassReader(jar.getInputStream(jar.getEntry(file))).accept(type, 0);
        InsnList code = new InsnList();
        Arrays.stream(first).forEach(code::add);
        type.methods.stream().filter(method -> method.name.equals(counted)).findAny().orElseThrow().instructions.insert(code);
        ClassWriter writer = new ClassWriter(0);
        type.accept(writer);
        Files.createDirectories(folder.resolve(file).getParent());
        Files.write(folder.resolve(file), writer.toByteArray());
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
        SHARED.reset();
        COUNTS.reset();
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
