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

/** Inspects the class files of a class loader without loading the classes. Names have slashes. */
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

    /** Whether a class declares a field or method, or inherits it from one of ActiveMQ's types. */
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
     * Requires that a class, or a {@code Class.method}, has the code of a version in {@code known-classes.properties}.
     *
     * @throws IncompatibleClassChangeError if it has not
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

    /** Covers fields and code, but not the order of members, line numbers or the text of messages. */
    private static String checksum(ClassNode node, String onlyMethod) {
        List<String> members = new ArrayList<>();
        if (onlyMethod == null) {
            node.fields.forEach(field -> members.add(field.access + field.name + field.desc));
        }
        for (MethodNode method : node.methods) {
            // Compilers translate the concatenation of objects in different ways.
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
                return ""; // Newer compilers add it to concatenations.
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
