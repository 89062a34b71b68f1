package org.queuecore.activemq;

import java.io.IOException;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.function.Predicate;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.commons.ClassRemapper;
import org.objectweb.asm.commons.SimpleRemapper;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.FieldNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;
import org.objectweb.asm.tree.VarInsnNode;

/** Patches one of ActiveMQ's class files, the <em>target</em>. */
final class ClassPatch {
    private final ClassFiles classFiles;
    private final ClassNode target = new ClassNode();
    /** Maps the name of each template that has been added to the name of the target. */
    private final Map<String, String> templates = new HashMap<>();
    /** The methods that came from templates. */
    private final Set<MethodNode> addedMethods = new HashSet<>();
    /** ActiveMQ's methods that a template has replaced, and that no template calls, each with its former name. */
    private final Map<MethodNode, String> discardedMethods = new HashMap<>();

    ClassPatch(byte[] classFile, ClassFiles classFiles) {
        this.classFiles = classFiles;
        new ClassReader(classFile).accept(target, 0);
    }

    /** Returns the names of the methods whose code no longer runs, so that an upstream fix to them would be lost. */
    Collection<String> discardedMethods() {
        return discardedMethods.values();
    }

    byte[] toBytes() {
        ClassWriter writer = new ClassWriter(0);
        target.accept(writer);
        return writer.toByteArray();
    }

    /**
     * Copies the interfaces, fields and methods of a template, which is a class in this package, into the target.
     *
     * <ul>
     * <li>A method {@code foo} replaces the target's, which remains as {@code originalFoo}.
     * <li>Abstract methods, and fields that the target has already, only declare the target's members for the compiler.
     * <li>Constructors are left out, so fields cannot have initializers.
     * <li>A template may extend the one that was added before it, override its methods, and call them with {@code super}.
     * </ul>
     *
     * @param template the template's simple name; its class cannot be loaded here, because it extends one of ActiveMQ's
     * @throws IncompatibleClassChangeError if the template uses a member that this version of ActiveMQ lacks
     */
    void addMembers(String template) throws IOException {
        String name = ClassPatch.class.getPackageName().replace('.', '/') + "/" + template;
        templates.put(name, target.name);
        ClassNode members = new ClassNode();
        new ClassReader(new ClassFiles(ClassPatch.class.getClassLoader()).read(name))
                .accept(new ClassRemapper(members, new SimpleRemapper(Opcodes.ASM9, templates)), 0);
        target.interfaces.addAll(members.interfaces);
        for (FieldNode field : members.fields) {
            if (!classFiles.hasMember(target, field.name, field.desc)) {
                target.fields.add(field);
            }
        }
        members.methods.removeIf(method -> method.name.equals("<init>") || (method.access & Opcodes.ACC_ABSTRACT) != 0);
        members.methods.forEach(this::addMethod);
        for (MethodNode method : members.methods) {
            for (AbstractInsnNode instruction : method.instructions) {
                if (instruction instanceof MethodInsnNode) {
                    MethodInsnNode call = (MethodInsnNode) instruction;
                    redirectSuperCall(call);
                    discardedMethods.keySet().removeIf(old -> old.name.equals(call.name) && old.desc.equals(call.desc));
                    requireMember(call.owner, call.name, call.desc);
                } else if (instruction instanceof FieldInsnNode) {
                    FieldInsnNode access = (FieldInsnNode) instruction;
                    requireMember(access.owner, access.name, access.desc);
                }
            }
        }
    }

    private void addMethod(MethodNode method) {
        for (MethodNode old : target.methods) {
            if (old.name.equals(method.name) && old.desc.equals(method.desc)) {
                if (!addedMethods.contains(old)) {
                    discardedMethods.put(old, old.name);
                }
                old.name = prefixed(addedMethods.contains(old) ? "overridden" : "original", old.name);
                old.access = old.access & ~(Opcodes.ACC_PUBLIC | Opcodes.ACC_PROTECTED) | Opcodes.ACC_PRIVATE;
            }
        }
        target.methods.add(method);
        addedMethods.add(method);
    }

    /** Both templates have been merged into one class, so a {@code super} call from one to the other would recurse. */
    private void redirectSuperCall(MethodInsnNode call) throws IOException {
        if (call.getOpcode() == Opcodes.INVOKESPECIAL && call.owner.equals(target.name)) {
            String overridden = prefixed("overridden", call.name);
            if (classFiles.hasMember(target, overridden, call.desc)) {
                call.name = overridden;
            } else {
                call.owner = target.superName;
            }
        }
    }

    private static String prefixed(String prefix, String name) {
        return prefix + Character.toUpperCase(name.charAt(0)) + name.substring(1);
    }

    private void requireMember(String owner, String name, String type) throws IOException {
        boolean exists = owner.equals(target.name) ? classFiles.hasMember(target, name, type)
                : !owner.startsWith(ClassFiles.ACTIVEMQ) || classFiles.hasMember(owner, name, type);
        if (!exists) {
            throw new IncompatibleClassChangeError("this version has no " + owner.replace('/', '.') + "." + name);
        }
    }

    /** Inserts a call to a static method at the start of every method with this name, and passes it {@code this}. */
    void callFirst(String name, Class<?> owner, String called) {
        call(name, instruction -> instruction.getPrevious() == null, Opcodes.INVOKESTATIC,
                owner.getName().replace('.', '/'), called, "(Ljava/lang/Object;)V");
    }

    /** Appends a call to another method of the same object to every method with this name. */
    void callLast(String name, String called) {
        call(name, instruction -> instruction.getOpcode() == Opcodes.RETURN, Opcodes.INVOKEVIRTUAL, target.name, called,
                "()V");
    }

    private void call(String name, Predicate<AbstractInsnNode> before, int opcode, String owner, String called, String type) {
        for (MethodNode method : target.methods) {
            if (method.name.equals(name)) {
                for (AbstractInsnNode instruction : method.instructions.toArray()) {
                    if (before.test(instruction)) {
                        method.instructions.insertBefore(instruction, new VarInsnNode(Opcodes.ALOAD, 0));
                        method.instructions.insertBefore(instruction, new MethodInsnNode(opcode, owner, called, type));
                    }
                }
                method.maxStack = Math.max(method.maxStack, 1);
            }
        }
    }
}
