package org.queuecore.activemq;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.IOException;
import java.io.OutputStream;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.ProtectionDomain;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.jar.Attributes;
import java.util.jar.JarOutputStream;
import java.util.jar.Manifest;

/**
 * The clock by which messages expire in a {@link BrokerProcess}. Tests advance this clock instead of racing against a
 * short time to live. The class is also a Java agent, which redirects calls from {@code System} to this clock in the
 * classes that check whether a message has expired.
 */
public final class ExpiryClock implements ClassFileTransformer {
    /** A time to live, in milliseconds, that outlasts every test, so that only {@link #advance} expires a message. */
    static final long TIME_TO_LIVE = TimeUnit.DAYS.toMillis(1);

    private static final Set<String> READERS = Set.of("org/apache/activemq/command/Message",
            "org/apache/activemq/broker/region/cursors/QueueStorePrefetch");
    private static volatile long offsetMillis;

    private ExpiryClock() {
    }

    /**
     * Writes a jar for this clock's agent, and returns its {@code -javaagent} option. The option must follow
     * queuecore's, because the clock also has to patch the code that queuecore adds.
     */
    static String agentOption(Path directory) throws IOException {
        Manifest manifest = new Manifest();
        manifest.getMainAttributes().put(Attributes.Name.MANIFEST_VERSION, "1.0");
        manifest.getMainAttributes().putValue("Premain-Class", ExpiryClock.class.getName());
        Path jar = Files.createTempFile(directory, "expiry-clock", ".jar");
        jar.toFile().deleteOnExit();
        try (OutputStream file = Files.newOutputStream(jar)) {
            new JarOutputStream(file, manifest).close();
        }
        return "-javaagent:" + jar;
    }

    /**
     * Registers the transformer that makes ActiveMQ use this clock. The JVM calls this method at startup.
     *
     * @param arguments not used
     * @param instrumentation the JVM's service for transforming classes
     */
    public static void premain(String arguments, Instrumentation instrumentation) {
        instrumentation.addTransformer(new ExpiryClock());
    }

    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> loaded, ProtectionDomain domain, byte[] file) {
        if (name == null || !READERS.contains(name)) {
            return null;
        }
        return new String(file, ISO_8859_1).replace(constant(System.class), constant(ExpiryClock.class)).getBytes(ISO_8859_1);
    }

    /** Returns a class's name as an entry of the constant pool: the tag 1, two bytes of length, and the text. */
    private static String constant(Class<?> type) {
        return "\1\0" + (char) type.getName().length() + type.getName().replace('.', '/');
    }

    /**
     * Replaces {@link System#currentTimeMillis}.
     *
     * @return the simulated time
     */
    public static long currentTimeMillis() {
        return System.currentTimeMillis() + offsetMillis;
    }

    /**
     * Moves the clock forward, so that every message sent with {@link #TIME_TO_LIVE} counts as expired until
     * {@link #reset} is called.
     */
    static void advance() {
        offsetMillis = 2 * TIME_TO_LIVE;
    }

    static void reset() {
        offsetMillis = 0;
    }
}
