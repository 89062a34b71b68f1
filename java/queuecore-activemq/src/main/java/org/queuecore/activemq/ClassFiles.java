package org.queuecore.activemq;

import java.io.IOException;
import java.io.InputStream;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.ClassNode;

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
     * from an ActiveMQ type or as a public method of {@code Object}. Other supertypes are not searched.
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
        if (owner.equals("java/lang/Object")) {
            // javac compiles store.getClass() to a call on the store's interface, which does not declare that method.
            return Arrays.stream(Object.class.getMethods())
                    .anyMatch(method -> method.getName().equals(name) && Type.getMethodDescriptor(method).equals(type));
        }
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
        String key = keyOf(name);
        if (!known.containsKey(key)) {
            int dot = key.lastIndexOf('.');
            throw new IncompatibleClassChangeError("the agent does not know this version of ActiveMQ's "
                    + key.substring(0, dot) + " (checksum " + key.substring(dot + 1) + ")");
        }
    }

    /** Returns the key in {@code known-classes.properties} for this version of the code that {@link #requireKnown} checks. */
    String keyOf(String name) throws IOException {
        String[] parts = name.split("\\.");
        String simpleName = name.substring(name.lastIndexOf('/') + 1);
        return simpleName + "." + Checksum.of(parse(parts[0]), parts.length > 1 ? parts[1] : null);
    }
}
