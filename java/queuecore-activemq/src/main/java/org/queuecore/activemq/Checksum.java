package org.queuecore.activemq;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;
import java.util.zip.CRC32;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.IincInsnNode;
import org.objectweb.asm.tree.IntInsnNode;
import org.objectweb.asm.tree.InvokeDynamicInsnNode;
import org.objectweb.asm.tree.JumpInsnNode;
import org.objectweb.asm.tree.LabelNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.LookupSwitchInsnNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;
import org.objectweb.asm.tree.MultiANewArrayInsnNode;
import org.objectweb.asm.tree.TableSwitchInsnNode;
import org.objectweb.asm.tree.TryCatchBlockNode;
import org.objectweb.asm.tree.TypeInsnNode;
import org.objectweb.asm.tree.VarInsnNode;

/**
 * Computes a checksum of what a class does: its supertypes, its fields, its exception handlers, and every instruction
 * with its operands. Member order, line numbers, string constants and {@code toString} are ignored, so that cosmetic
 * changes still match.
 *
 * <p>After any change to this class, regenerate {@code known-classes.properties} as that file describes.
 */
final class Checksum {
    private final List<LabelNode> labels = new ArrayList<>();
    private final StringBuilder code = new StringBuilder();

    private Checksum(MethodNode method) {
        for (AbstractInsnNode instruction : method.instructions) {
            if (instruction instanceof LabelNode) {
                labels.add((LabelNode) instruction);
            }
        }
        add(method.access, method.name, method.desc);
        for (AbstractInsnNode instruction : method.instructions) {
            if (!convertsToString(instruction)) {
                add(instruction.getOpcode());
                addOperands(instruction);
            }
        }
        for (TryCatchBlockNode block : method.tryCatchBlocks) {
            add("catch", block.type, number(block.start), number(block.end), number(block.handler));
        }
    }

    /**
     * Returns the checksum of a class that was read without debug information, which would add labels.
     *
     * @param onlyMethod if not null, the checksum covers only the methods with this name, and their lambdas
     */
    static String of(ClassNode node, String onlyMethod) {
        List<String> members = new ArrayList<>();
        if (onlyMethod == null) {
            members.add("extends " + node.superName);
            node.interfaces.forEach(name -> members.add("implements " + name));
            node.fields.forEach(field -> members.add(field.access + field.name + field.desc));
        }
        for (MethodNode method : node.methods) {
            // Skip toString, because the bytecode for its string concatenation depends on the compiler's version.
            if (onlyMethod == null ? !isPartOf(method, "toString") : isPartOf(method, onlyMethod)) {
                members.add(new Checksum(method).code.toString());
            }
        }
        members.sort(null);
        CRC32 checksum = new CRC32();
        checksum.update(members.toString().getBytes(StandardCharsets.UTF_8));
        return Long.toHexString(checksum.getValue());
    }

    private static boolean isPartOf(MethodNode method, String name) {
        return method.name.equals(name) || method.name.startsWith("lambda$" + name + "$");
    }

    /** Only newer compilers insert these calls into string concatenations. */
    private static boolean convertsToString(AbstractInsnNode instruction) {
        return instruction instanceof MethodInsnNode && ((MethodInsnNode) instruction).owner.equals("java/lang/String")
                && ((MethodInsnNode) instruction).name.equals("valueOf");
    }

    private void addOperands(AbstractInsnNode instruction) {
        if (instruction instanceof MethodInsnNode) {
            MethodInsnNode call = (MethodInsnNode) instruction;
            add(call.owner, call.name, call.desc);
        } else if (instruction instanceof FieldInsnNode) {
            FieldInsnNode field = (FieldInsnNode) instruction;
            add(field.owner, field.name, field.desc);
        } else if (instruction instanceof VarInsnNode) {
            add(((VarInsnNode) instruction).var);
        } else if (instruction instanceof IntInsnNode) {
            add(((IntInsnNode) instruction).operand);
        } else if (instruction instanceof IincInsnNode) {
            add(((IincInsnNode) instruction).var, ((IincInsnNode) instruction).incr);
        } else if (instruction instanceof TypeInsnNode) {
            add(((TypeInsnNode) instruction).desc);
        } else if (instruction instanceof MultiANewArrayInsnNode) {
            add(((MultiANewArrayInsnNode) instruction).desc, ((MultiANewArrayInsnNode) instruction).dims);
        } else if (instruction instanceof LdcInsnNode) {
            Object constant = ((LdcInsnNode) instruction).cst;
            add(constant instanceof String ? "string" : constant);
        } else if (instruction instanceof JumpInsnNode) {
            add(number(((JumpInsnNode) instruction).label));
        } else if (instruction instanceof TableSwitchInsnNode) {
            TableSwitchInsnNode table = (TableSwitchInsnNode) instruction;
            add(table.min, numbers(table.labels), number(table.dflt));
        } else if (instruction instanceof LookupSwitchInsnNode) {
            LookupSwitchInsnNode lookup = (LookupSwitchInsnNode) instruction;
            add(lookup.keys, numbers(lookup.labels), number(lookup.dflt));
        } else if (instruction instanceof InvokeDynamicInsnNode) {
            InvokeDynamicInsnNode call = (InvokeDynamicInsnNode) instruction;
            // The arguments of a concatenation are its text, and its descriptor depends on the compiler's version.
            if (!call.bsm.getOwner().equals("java/lang/invoke/StringConcatFactory")) {
                add(call.name, call.desc, call.bsm, Arrays.asList(call.bsmArgs));
            }
        }
    }

    private int number(LabelNode label) {
        return labels.indexOf(label);
    }

    private List<Integer> numbers(List<LabelNode> targets) {
        return targets.stream().map(this::number).collect(Collectors.toList());
    }

    private void add(Object... parts) {
        code.append(Arrays.toString(parts));
    }
}
