package org.queuecore.activemq;

import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import javax.management.ObjectName;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.TransportConnector;
import org.apache.activemq.broker.region.Destination;
import org.apache.activemq.broker.region.Queue;
import org.apache.activemq.broker.region.RegionBroker;
import org.apache.activemq.broker.region.policy.PolicyEntry;
import org.apache.activemq.broker.region.policy.PolicyMap;
import org.apache.activemq.broker.region.policy.StorePendingDurableSubscriberMessageStoragePolicy;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.activemq.store.MessageRecoveryListener;
import org.apache.activemq.store.MessageStore;
import org.apache.activemq.store.PersistenceAdapter;
import org.apache.activemq.store.ProxyMessageStore;
import org.apache.activemq.store.ProxyTopicMessageStore;
import org.apache.activemq.store.TopicMessageStore;
import org.apache.activemq.store.jdbc.JDBCPersistenceAdapter;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;
import org.apache.activemq.store.kahadb.KahaDBStore;
import org.apache.activemq.usage.MemoryUsage;
import org.apache.activemq.usage.Usage;
import org.apache.activemq.util.IntrospectionSupport;
import org.apache.derby.jdbc.EmbeddedDataSource;

/**
 * The program that runs inside a {@link BrokerProcess}. It reads one command per line from standard input, and prints
 * one reply for each. It uses no JMS class, so that it runs with both the javax and the jakarta versions of ActiveMQ.
 */
final class BrokerMain {
    private final AtomicLong reads = new AtomicLong();
    private final AtomicLong peakBytes = new AtomicLong();
    private final Semaphore heldWrites = new Semaphore(0);
    private BrokerService broker;
    private MemoryUsage memory;
    private long occupiedBytes;

    public static void main(String[] args) {
        BrokerMain main = new BrokerMain();
        try (BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            for (String line = commands.readLine(); line != null; line = commands.readLine()) {
                System.out.println(main.run(line.split("\t")));
            }
        } catch (Exception | LinkageError e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    private Object run(String[] command) throws Exception {
        switch (command[0]) {
            case "start":
                return start(new File(command[1]), List.of(command).subList(2, command.length));
            case "stop":
                broker.stop();
                return 0;
            case "percent":
                return memory.getPercentUsage();
            case "perMille":
                return memory.getUsage() * 1000 / memory.getLimit();
            case "peak":
                return peakBytes.get() * 100 / memory.getLimit();
            case "reads":
                return reads.getAndSet(0);
            case "size":
                return queue(command[1]).getMessageStore().getMessageCount();
            case "browse":
                return queue(command[1]).browse().length;
            case "activeBrowsers":
                Field browsers = Queue.class.getDeclaredField("browserSubscriptions");
                browsers.setAccessible(true);
                return ((Collection<?>) browsers.get(queue(command[1]))).size();
            case "dispatch":
                queue(command[1]).iterate();
                return 0;
            case "copy":
                return queue(command[1]).copyMatchingMessagesTo(broker.getAdminConnectionContext(), "", new ActiveMQQueue(command[2]));
            case "remove":
                return queue(command[1]).removeMatchingMessages(command[2]);
            case "holdWrites":
                holdAsynchronousWrites();
                return 0;
            case "releaseWrites":
                heldWrites.release();
                return 0;
            case "create":
                for (int i = 0; i < Integer.parseInt(command[1]); i++) {
                    queue("EMPTY" + i);
                }
                return 0;
            case "delete":
                broker.removeDestination(new ActiveMQQueue(command[1]));
                return 0;
            case "callbacks":
                Field callbacks = Usage.class.getDeclaredField("callbacks");
                callbacks.setAccessible(true);
                return ((List<?>) callbacks.get(memory)).size();
            case "occupy":
                long bytes = (memory.getLimit() * Integer.parseInt(command[1]) + 99) / 100;
                memory.increaseUsage(bytes - occupiedBytes);
                occupiedBytes = bytes;
                return 0;
            case "advanceClock":
                ExpiryClock.advance();
                return 0;
            case "expire":
                runExpiryTasks(command[1]);
                return 0;
            default:
                ObjectName name = new ObjectName("org.queuecore:type=UsageTracker");
                return ManagementFactory.getPlatformMBeanServer().getAttribute(name, command[0]);
        }
    }

    private Queue queue(String name) throws Exception {
        return (Queue) broker.getDestination(new ActiveMQQueue(name));
    }

    /** Starts a broker with the given {@code name=value} settings, and returns its TCP port. */
    private int start(File directory, List<String> settings) throws Exception {
        Map<String, String> values = new HashMap<>(Map.of("mebibytes", "64", "expireMessagesPeriod", "0"));
        settings.forEach(setting -> values.put(setting.split("=")[0], setting.split("=")[1]));
        broker = new BrokerService();
        broker.setUseJmx(false);
        broker.setDataDirectoryFile(directory);
        String store = values.remove("store");
        broker.setPersistenceAdapter("jdbc".equals(store) ? Derby.open(directory) : new CountingKahaDB(directory, store != null));
        memory = broker.getSystemUsage().getMemoryUsage();
        memory.setLimit(Long.parseLong(values.remove("mebibytes")) << 20);
        PolicyEntry policy = new PolicyEntry();
        policy.getDeadLetterStrategy().setProcessExpired(false);
        IntrospectionSupport.setProperties(policy, values);
        if (!values.isEmpty()) {
            throw new IllegalArgumentException("unknown settings: " + values);
        }
        broker.setDestinationPolicy(new PolicyMap());
        broker.getDestinationPolicy().setDefaultEntry(policy);
        var cursors = new StorePendingDurableSubscriberMessageStoragePolicy();
        cursors.setUseCache(false);
        PolicyEntry uncached = new PolicyEntry();
        uncached.setPendingDurableSubscriberPolicy(cursors);
        broker.getDestinationPolicy().put(new ActiveMQTopic("UNCACHED"), uncached);
        // Older releases can block a dispatch thread in an advisory: see "Troubleshooting" in the README.
        PolicyEntry advisories = new PolicyEntry();
        advisories.setProducerFlowControl(false);
        broker.getDestinationPolicy().put(new ActiveMQTopic("ActiveMQ.Advisory.>"), advisories);
        TransportConnector connector = broker.addConnector("tcp://127.0.0.1:0");
        occupiedBytes = 0;
        ExpiryClock.reset();
        reads.set(0);
        peakBytes.set(0);
        broker.start();
        return connector.getConnectUri().getPort();
    }

    /** Simulates a slow disk by blocking the single thread that performs KahaDB's asynchronous writes. */
    private void holdAsynchronousWrites() throws ReflectiveOperationException, IOException {
        Field writer = KahaDBStore.class.getDeclaredField("queueExecutor");
        writer.setAccessible(true);
        KahaDBStore store = ((KahaDBPersistenceAdapter) broker.getPersistenceAdapter()).getStore();
        ((ExecutorService) writer.get(store)).execute(heldWrites::acquireUninterruptibly);
    }

    /** Runs the expiry tasks of all matching queues concurrently, as the broker's timer would. */
    private void runExpiryTasks(String namePattern) throws Exception {
        Method expire = Queue.class.getDeclaredMethod("expireMessages");
        expire.setAccessible(true);
        List<Callable<Object>> tasks = new ArrayList<>();
        for (Destination queue : ((RegionBroker) broker.getRegionBroker()).getQueueRegion().getDestinationMap().values()) {
            if (queue.getName().matches(namePattern)) {
                tasks.add(() -> expire.invoke(queue));
            }
        }
        ExecutorService threads = Executors.newCachedThreadPool();
        for (Future<Object> task : threads.invokeAll(tasks)) {
            task.get();
        }
        threads.shutdown();
    }

    private void afterRead() {
        reads.incrementAndGet();
        peakBytes.accumulateAndGet(memory.getUsage(), Math::max);
    }

    /** Isolates the references to JDBC classes, so that the KahaDB tests run without the JDBC jars. */
    private static final class Derby {
        static PersistenceAdapter open(File directory) {
            System.setProperty("derby.stream.error.field", "java.lang.System.err");
            System.setProperty("derby.system.durability", "test"); // Derby then writes without syncing to disk.
            EmbeddedDataSource database = new EmbeddedDataSource();
            database.setDatabaseName(new File(directory, "derby").toString());
            database.setCreateDatabase("create");
            JDBCPersistenceAdapter adapter = new JDBCPersistenceAdapter();
            adapter.setDataSource(database);
            adapter.setUseLock(false);
            return adapter;
        }
    }

    private final class CountingKahaDB extends KahaDBPersistenceAdapter {
        CountingKahaDB(File directory, boolean survivesKill) {
            setDirectory(new File(directory, "kahadb"));
            setJournalDiskSyncStrategy(survivesKill ? "always" : "never");
            setEnableIndexDiskSyncs(false);
        }

        @Override
        public MessageStore createQueueMessageStore(ActiveMQQueue queue) throws IOException {
            return new ProxyMessageStore(super.createQueueMessageStore(queue)) {
                @Override
                public void recoverNextMessages(int count, MessageRecoveryListener listener) throws Exception {
                    super.recoverNextMessages(count, listener);
                    afterRead();
                }
            };
        }

        @Override
        public TopicMessageStore createTopicMessageStore(ActiveMQTopic topic) throws IOException {
            return new ProxyTopicMessageStore(super.createTopicMessageStore(topic)) {
                @Override
                public void recoverNextMessages(String client, String name, int count, MessageRecoveryListener listener)
                        throws Exception {
                    super.recoverNextMessages(client, name, count, listener);
                    afterRead();
                }
            };
        }
    }
}
