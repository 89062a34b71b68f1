package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.BiPredicate;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.IincInsnNode;
import org.objectweb.asm.tree.InsnNode;
import org.objectweb.asm.tree.InvokeDynamicInsnNode;
import org.objectweb.asm.tree.JumpInsnNode;
import org.objectweb.asm.tree.LabelNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;
import org.objectweb.asm.tree.TypeInsnNode;

/** Changes ActiveMQ's class files as a later release might, and checks whether the agent would still patch them. */
class UnknownCodeTest {
    private static final String CURSOR = "broker/region/cursors/AbstractStoreCursor";
    private static final String QUEUE = "broker/region/Queue";
    private static final List<Feature> PAGING_MODES = List.of(Feature.CONSUMER_PAGING, Feature.FULL_PAGING);

    private static ClassNode read(String name) throws IOException {
        ClassNode node = new ClassNode();
        new ClassReader(ClassFiles.ACTIVEMQ + name).accept(node, ClassReader.SKIP_DEBUG | ClassReader.SKIP_FRAMES);
        return node;
    }

    private static MethodNode method(ClassNode node, String name) {
        return node.methods.stream().filter(method -> method.name.equals(name)).findFirst().orElseThrow();
    }

    /** Returns a loader of ActiveMQ's class files, with one of them replaced. */
    private static ClassLoader loaderWith(ClassNode node) {
        ClassWriter writer = new ClassWriter(0);
        node.accept(writer);
        return new ClassLoader(UnknownCodeTest.class.getClassLoader()) {
            @Override
            public InputStream getResourceAsStream(String name) {
                return name.equals(node.name + ".class") ? new ByteArrayInputStream(writer.toByteArray())
                        : super.getResourceAsStream(name);
            }
        };
    }

    private static void assertRefused(ClassNode node, String reason, List<Feature> features) {
        for (Feature feature : features) {
            String problem = feature.problem(loaderWith(node)).orElse(feature + " was accepted");
            assertTrue(problem.contains(reason), problem);
        }
    }

    /** Applies {@code change} to each instruction of the cursor in turn. It returns whether it has changed anything. */
    private static void assertEachIsRefused(BiPredicate<MethodNode, AbstractInsnNode> change) throws IOException {
        int changes = 0;
        ClassNode node = read(CURSOR);
        for (int index = 0; index < node.methods.size(); index++) {
            for (int at = 0; at < node.methods.get(index).instructions.size(); at++) {
                MethodNode method = node.methods.get(index);
                if (!method.name.equals("toString") && change.test(method, method.instructions.get(at))) {
                    assertRefused(node, "this version of ActiveMQ's AbstractStoreCursor", PAGING_MODES);
                    changes++;
                    node = read(CURSOR);
                }
            }
        }
        assertNotEquals(0, changes);
    }

    private static void assertAccepted(Consumer<MethodNode> change) throws IOException {
        for (String name : List.of(CURSOR, QUEUE, "usage/Usage", "usage/MemoryUsage")) {
            ClassNode node = read(name);
            node.methods.forEach(change);
            assertEquals(Optional.empty(), Feature.FULL_PAGING.problem(loaderWith(node)));
        }
    }

    /** The old target must remain the target of another jump, because a label that disappears is easier to notice. */
    @Test
    void aContinueThatBecomesABreakIsRefused() throws IOException {
        assertEachIsRefused((method, instruction) -> {
            if (instruction.getOpcode() != Opcodes.GOTO) {
                return false;
            }
            JumpInsnNode jump = (JumpInsnNode) instruction;
            List<LabelNode> targets = new ArrayList<>();
            for (AbstractInsnNode other : method.instructions) {
                if (other instanceof JumpInsnNode && other != jump) {
                    targets.add(((JumpInsnNode) other).label);
                }
            }
            if (!targets.removeIf(jump.label::equals) || targets.isEmpty()) {
                return false;
            }
            jump.label = targets.get(0);
            return true;
        });
    }

    @Test
    void aWiderCatchIsRefused() throws IOException {
        assertEachIsRefused((method, instruction) -> method.tryCatchBlocks.stream()
                .filter(block -> block.handler == instruction && block.type != null && !block.type.equals("java/lang/Throwable"))
                .findFirst().map(block -> block.type = "java/lang/Throwable").isPresent());
    }

    @Test
    void anotherInstanceofTypeIsRefused() throws IOException {
        assertEachIsRefused((method, instruction) -> {
            if (instruction.getOpcode() == Opcodes.INSTANCEOF) {
                ((TypeInsnNode) instruction).desc = "java/lang/Comparable";
            }
            return instruction.getOpcode() == Opcodes.INSTANCEOF;
        });
    }

    @Test
    void aCallOfAnotherClassOrAnotherIncrementIsRefused() throws IOException {
        assertEachIsRefused((method, instruction) -> {
            if (instruction instanceof IincInsnNode) {
                ((IincInsnNode) instruction).incr++;
                return true;
            }
            if (instruction.getOpcode() == Opcodes.INVOKESPECIAL) {
                ((MethodInsnNode) instruction).owner += "2";
                return true;
            }
            return false;
        });
    }

    @Test
    void aFixInAReplacedMethodIsNotDiscarded() throws IOException {
        ClassNode queue = read(QUEUE);
        method(queue, "registerCallbackForNotFullNotification").instructions.insert(new InsnNode(Opcodes.NOP));
        assertRefused(queue, "Queue.registerCallbackForNotFullNotification", PAGING_MODES);
        assertEquals(Optional.empty(), Feature.COUNTER.problem(loaderWith(queue)));
    }

    @Test
    void aNewMethodThatATemplateWouldReplaceIsNotDiscarded() throws IOException {
        ClassNode queue = read(QUEUE);
        queue.methods.add(new MethodNode(Opcodes.ACC_NATIVE, "onNotFull", "()V", null, null));
        assertRefused(queue, "Queue.onNotFull", PAGING_MODES);
    }

    @Test
    void aChangeInAMethodThatStillRunsIsAccepted() throws IOException {
        ClassNode queue = read(QUEUE);
        method(queue, "addSubscription").instructions.insert(new InsnNode(Opcodes.NOP));
        assertEquals(Optional.empty(), Feature.FULL_PAGING.problem(loaderWith(queue)));
    }

    @Test
    void otherStringsAreAccepted() throws IOException {
        assertAccepted(method -> method.instructions.forEach(instruction -> {
            if (instruction instanceof LdcInsnNode && ((LdcInsnNode) instruction).cst instanceof String) {
                ((LdcInsnNode) instruction).cst = "reworded";
            } else if (instruction instanceof InvokeDynamicInsnNode) {
                Object[] arguments = ((InvokeDynamicInsnNode) instruction).bsmArgs;
                arguments[0] = arguments[0] instanceof String ? arguments[0] + "!" : arguments[0];
            }
        }));
    }

    @Test
    void anotherToStringIsAccepted() throws IOException {
        assertAccepted(method -> {
            if (method.name.equals("toString")) {
                method.instructions.insert(new InsnNode(Opcodes.NOP));
            }
        });
    }
}
