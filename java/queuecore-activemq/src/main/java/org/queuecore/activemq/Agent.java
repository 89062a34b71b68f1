package org.queuecore.activemq;

import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.security.ProtectionDomain;
import org.queuecore.UsageTracker;

/**
 * The Java agent. With {@code -javaagent:queuecore-activemq.jar}, an unmodified ActiveMQ Classic tracks its memory with
 * {@link UsageTracker}.
 *
 * <p>With {@code -Dqueuecore.paging=consumers}, the agent also keeps queues from starving each other's consumers. With
 * {@code -Dqueuecore.paging=true}, it keeps memory free for producers as well.
 *
 * <p>The agent patches classes as the broker loads them. If a feature is disabled, or requires code that is missing or
 * unknown, its classes stay unchanged and {@link Status} reports the reason. The broker starts in any case.
 *
 * <p>The agent bundles the tracker's classes, which take precedence over an application's own copy, so use the same version of both
 * jars. Do not relocate either, because JNI finds native methods by their package name.
 */
public final class Agent implements ClassFileTransformer {
    private static final String BROKER = "org/apache/activemq/broker/BrokerService";
    private static boolean isInstalled;
    private static volatile boolean hasSeenBroker;

    private Agent() {
    }

    /**
     * Installs the agent. The JVM calls this method before the application's {@code main}.
     *
     * @param arguments not used
     * @param instrumentation the JVM's interface for transforming classes
     */
    public static synchronized void premain(String arguments, Instrumentation instrumentation) {
        if (isInstalled) {
            return; // The -javaagent option was given twice.
        }
        isInstalled = true;
        Feature.COUNTER.prepare("queuecore.enabled", "true", () -> new UsageTracker(1).increase(1));
        if (Feature.COUNTER.isWanted()) {
            Feature.PAGING.prepare(Feature.PAGING_SWITCH, "false", () -> { });
        }
        for (Class<?> loaded : instrumentation.getAllLoadedClasses()) {
            Feature feature = Feature.thatChanges(loaded.getName().replace('.', '/'));
            if (feature != null) {
                feature.turnOff("another agent has loaded " + loaded.getSimpleName()
                        + " already. Put the -javaagent option of queuecore first");
            }
        }
        instrumentation.addTransformer(new Agent());
        try {
            Class<?> broker = Class.forName(BROKER.replace('/', '.'), false, ClassLoader.getSystemClassLoader());
            if (!hasSeenBroker) {
                changeAgain(broker, instrumentation);
            }
        } catch (ClassNotFoundException | LinkageError e) {
            // The application will load the broker later, with its own class loader.
        }
    }

    /**
     * Patches the broker's class after another agent has loaded it. Retransformation cannot add members, but it can
     * still insert calls.
     */
    private static void changeAgain(Class<?> loaded, Instrumentation instrumentation) {
        Agent agent = new Agent();
        instrumentation.addTransformer(agent, true);
        try {
            instrumentation.retransformClasses(loaded);
        } catch (Exception | LinkageError e) {
            System.err.println("queuecore cannot write to the broker's log: " + e);
        }
        instrumentation.removeTransformer(agent);
    }

    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> loaded, ProtectionDomain domain, byte[] file) {
        if (name == null || !name.startsWith(ClassFiles.ACTIVEMQ)) {
            return null;
        }
        Feature feature = name.equals(BROKER) ? Feature.COUNTER : Feature.thatChanges(name);
        if (feature == null) {
            return null;
        }
        try {
            if (name.equals(BROKER)) {
                return addReports(file, loader);
            }
            if (loaded != null || !isVisible(loader) || feature.problem(loader).isPresent()) {
                return null;
            }
            return feature.change(name, file, new ClassFiles(loader));
        } catch (Throwable e) {
            feature.turnOff(e.toString());
            return null;
        }
    }

    private static byte[] addReports(byte[] broker, ClassLoader loader) throws ClassNotFoundException {
        if (!isVisible(loader)) {
            System.err.println("queuecore is not active in this broker: its class loader, " + loader
                    + ", does not see the agent");
            return null;
        }
        hasSeenBroker = true;
        ClassPatch patch = new ClassPatch(broker, new ClassFiles(loader));
        patch.callFirst("start", Status.class, "report");
        patch.callFirst("stop", Status.class, "reportStop");
        return patch.toBytes();
    }

    private static boolean isVisible(ClassLoader loader) throws ClassNotFoundException {
        Class<?> visible;
        try {
            visible = Class.forName(Agent.class.getName(), false, loader);
        } catch (ClassNotFoundException e) {
            return false; // For example in OSGi.
        }
        if (visible != Agent.class) {
            throw new ClassNotFoundException("the broker has another copy of " + Agent.class.getName());
        }
        return true;
    }
}
