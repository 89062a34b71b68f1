package org.queuecore.activemq;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.zip.CRC32;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.IntInsnNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;
import org.objectweb.asm.tree.VarInsnNode;

/**
 * Inspects a class loader's class files, so that the agent can check whether its templates fit this version of
 * ActiveMQ. Reflection would load the classes, after which the agent could no longer add members to them.
 *
 * <p>Class names are in the JVM's internal form, such as {@code org/apache/activemq/usage/Usage}. An instance caches
 * the files that it parses, and is not thread-safe.
 */
final class ClassFiles {
    static final String ACTIVEMQ = "org/apache/activemq/";

    private final ClassLoader loader;
    private final Map<String, ClassNode> parsed = new HashMap<>();

    ClassFiles(ClassLoader loader) {
        this.loader = loader;
    }

    byte[] read(String name) throws IOException {
        try (InputStream file = loader.getResourceAsStream(name + ".class")) {
            if (file == null) {
                throw new IOException("there is no class file of " + name);
            }
            return file.readAllBytes();
        }
    }

    private ClassNode parse(String name) throws IOException {
        ClassNode node = parsed.get(name);
        if (node == null) {
            node = new ClassNode();
            new ClassReader(read(name)).accept(node, ClassReader.SKIP_DEBUG | ClassReader.SKIP_FRAMES);
            parsed.put(name, node);
        }
        return node;
    }

    /**
     * Returns whether {@code owner} declares a field or method with this name and JVM type descriptor, or inherits one
     * from an ActiveMQ type. Supertypes outside ActiveMQ are not searched.
     */
    boolean hasMember(ClassNode owner, String name, String type) throws IOException {
        if (owner.methods.stream().anyMatch(method -> method.name.equals(name) && method.desc.equals(type))
                || owner.fields.stream().anyMatch(field -> field.name.equals(name) && field.desc.equals(type))) {
            return true;
        }
        for (String implemented : owner.interfaces) {
            if (hasMember(implemented, name, type)) {
                return true;
            }
        }
        return hasMember(owner.superName, name, type);
    }

    boolean hasMember(String owner, String name, String type) throws IOException {
        return owner.startsWith(ACTIVEMQ) && hasMember(parse(owner), name, type);
    }

    /**
     * Checks that ActiveMQ's code matches a version that the templates were written for, by looking up its checksum in
     * {@code known-classes.properties}.
     *
     * @param name a class's internal name, followed by {@code .method} to check only the methods with that name
     * @throws IncompatibleClassChangeError if the checksum is not listed
     * @throws IOException if the class file cannot be read
     */
    void requireKnown(String name) throws IOException {
        Properties known = new Properties();
        try (InputStream file = ClassFiles.class.getResourceAsStream("known-classes.properties")) {
            known.load(file);
        }
        String simpleName = name.substring(name.lastIndexOf('/') + 1);
        String[] parts = name.split("\\.");
        String checksum = checksum(parse(parts[0]), parts.length > 1 ? parts[1] : null);
        if (!known.containsKey(simpleName + "." + checksum)) {
            throw new IncompatibleClassChangeError(
                    "the agent does not know this version of ActiveMQ's " + simpleName + " (checksum " + checksum + ")");
        }
    }

    /**
     * Computes a checksum of a class's fields and bytecode. If {@code onlyMethod} is not null, the checksum covers only
     * the methods with that name. Member order, line numbers and string constants are ignored, so that cosmetic changes
     * still match.
     */
    private static String checksum(ClassNode node, String onlyMethod) {
        List<String> members = new ArrayList<>();
        if (onlyMethod == null) {
            node.fields.forEach(field -> members.add(field.access + field.name + field.desc));
        }
        for (MethodNode method : node.methods) {
            // Skip toString, because the bytecode for its string concatenation depends on the compiler's version.
            if (onlyMethod == null ? !method.name.equals("toString") : method.name.equals(onlyMethod)) {
                StringBuilder code = new StringBuilder(method.access + method.name + method.desc);
                method.instructions.forEach(instruction -> code.append(describe(instruction)));
                members.add(code.toString());
            }
        }
        members.sort(null);
        CRC32 checksum = new CRC32();
        checksum.update(members.toString().getBytes(StandardCharsets.UTF_8));
        return Long.toHexString(checksum.getValue());
    }

    private static String describe(AbstractInsnNode instruction) {
        Object operand = "";
        if (instruction instanceof MethodInsnNode) {
            MethodInsnNode call = (MethodInsnNode) instruction;
            if (call.owner.equals("java/lang/String") && call.name.equals("valueOf")) {
                // Ignore String.valueOf calls, which only newer compilers insert into string concatenations.
                return "";
            }
            operand = call.name + call.desc;
        } else if (instruction instanceof FieldInsnNode) {
            operand = ((FieldInsnNode) instruction).name;
        } else if (instruction instanceof VarInsnNode) {
            operand = ((VarInsnNode) instruction).var;
        } else if (instruction instanceof IntInsnNode) {
            operand = ((IntInsnNode) instruction).operand;
        } else if (instruction instanceof LdcInsnNode && ((LdcInsnNode) instruction).cst instanceof Number) {
            operand = ((LdcInsnNode) instruction).cst;
        }
        return " " + instruction.getOpcode() + ":" + operand;
    }
}
