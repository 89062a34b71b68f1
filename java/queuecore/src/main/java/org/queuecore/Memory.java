package org.queuecore;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.lang.invoke.VarHandle;
import java.lang.invoke.VarHandle.AccessMode;
import java.lang.reflect.Field;

/**
 * Accesses native memory by address, with {@code java.lang.foreign} from Java 22 on and with {@code sun.misc.Unsafe}
 * before that. A {@code ByteBuffer} would take twice as long because of its bounds checks.
 *
 * <p>The handles are constants, so the JIT compiler reduces an access to one instruction. They are looked up by name,
 * because this class is compiled for Java 11.
 */
final class Memory {
    private static final MethodHandle GET_INT;
    private static final MethodHandle SET_INT;
    private static final MethodHandle GET_LONG;
    private static final MethodHandle GET_AND_ADD_LONG;
    private static final MethodHandle COMPARE_AND_SET_LONG;

    static {
        try {
            if (Runtime.version().feature() >= 22) {
                Class<?> type = Class.forName("java.lang.foreign.MemorySegment");
                Object none = type.getField("NULL").get(null);
                Object all = type.getMethod("reinterpret", long.class).invoke(none, Long.MAX_VALUE);
                VarHandle longs = layout("JAVA_LONG");
                GET_INT = segment(layout("JAVA_INT"), AccessMode.GET_ACQUIRE, all);
                SET_INT = segment(layout("JAVA_INT"), AccessMode.SET_OPAQUE, all);
                GET_LONG = segment(longs, AccessMode.GET_ACQUIRE, all);
                GET_AND_ADD_LONG = segment(longs, AccessMode.GET_AND_ADD, all);
                COMPARE_AND_SET_LONG = segment(longs, AccessMode.COMPARE_AND_SET, all);
            } else {
                GET_INT = unsafe("getIntVolatile", int.class);
                SET_INT = unsafe("putOrderedInt", void.class, int.class);
                GET_LONG = unsafe("getLongVolatile", long.class);
                GET_AND_ADD_LONG = unsafe("getAndAddLong", long.class, long.class);
                COMPARE_AND_SET_LONG = unsafe("compareAndSwapLong", boolean.class, long.class, long.class);
            }
        } catch (ReflectiveOperationException e) {
            throw new ExceptionInInitializerError(e);
        }
    }

    private Memory() {
    }

    private static VarHandle layout(String name) throws ReflectiveOperationException {
        Class<?> type = Class.forName("java.lang.foreign.ValueLayout");
        return (VarHandle) type.getMethod("varHandle").invoke(type.getField(name).get(null));
    }

    private static MethodHandle segment(VarHandle values, AccessMode mode, Object memory) {
        return MethodHandles.insertArguments(values.toMethodHandle(mode), 0, memory);
    }

    private static MethodHandle unsafe(String name, Class<?> result, Class<?>... values) throws ReflectiveOperationException {
        Class<?> type = Class.forName("sun.misc.Unsafe");
        Field unsafe = type.getDeclaredField("theUnsafe");
        unsafe.setAccessible(true);
        MethodType signature = MethodType.methodType(result, Object.class, long.class).appendParameterTypes(values);
        MethodHandle method = MethodHandles.publicLookup().findVirtual(type, name, signature);
        return MethodHandles.insertArguments(method, 0, unsafe.get(null), null);
    }

    /**
     * Returns the address unchanged, provided that it is a multiple of 64 and below 2^62. The shifts prove to the JIT
     * compiler that fields at that address are aligned and within the segment, so that {@code java.lang.foreign} can
     * omit both checks from each access.
     */
    static long aligned(long address) {
        return address << 2 >>> 8 << 6;
    }

    static int getInt(long address) {
        try {
            return (int) GET_INT.invokeExact(address);
        } catch (Throwable e) {
            throw impossible(e);
        }
    }

    static void setInt(long address, int value) {
        try {
            SET_INT.invokeExact(address, value);
        } catch (Throwable e) {
            throw impossible(e);
        }
    }

    static long getLong(long address) {
        try {
            return (long) GET_LONG.invokeExact(address);
        } catch (Throwable e) {
            throw impossible(e);
        }
    }

    static long getAndAddLong(long address, long change) {
        try {
            return (long) GET_AND_ADD_LONG.invokeExact(address, change);
        } catch (Throwable e) {
            throw impossible(e);
        }
    }

    static boolean compareAndSetLong(long address, long expected, long value) {
        try {
            return (boolean) COMPARE_AND_SET_LONG.invokeExact(address, expected, value);
        } catch (Throwable e) {
            throw impossible(e);
        }
    }

    /** Method handles declare {@code Throwable}, although these ones can only throw errors of the JVM. */
    private static Error impossible(Throwable e) {
        return e instanceof Error ? (Error) e : new AssertionError(e);
    }
}
