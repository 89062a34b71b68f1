import java.io.File;
import java.util.List;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;

/**
 * Runs an embedded ActiveMQ Classic with KahaDB, using the command line of the example STOMP broker. All other
 * settings keep their defaults.
 */
final class ActiveMqLauncher {
    private ActiveMqLauncher() {}

    public static void main(String[] arguments) throws Exception {
        String address = option(arguments, "--listen");
        if (!address.matches("127\\.0\\.0\\.1:\\d+")) {
            throw new IllegalArgumentException("--listen must be 127.0.0.1:PORT: there is no authentication");
        }
        File data = new File(option(arguments, "--data"));
        // Without this property, ActiveMQ briefly listens on all interfaces to obtain a unique number for its IDs.
        System.setProperty("activemq.idgenerator.localport", address.split(":")[1]);

        KahaDBPersistenceAdapter store = new KahaDBPersistenceAdapter();
        store.setDirectory(new File(data, "kahadb"));
        // This is the default. Setting it keeps the comparison valid if a later version changes the default.
        store.setJournalDiskSyncStrategy("always");

        BrokerService broker = new BrokerService();
        broker.setDataDirectoryFile(data);
        broker.setPersistenceAdapter(store);
        // The example broker has neither feature, so ActiveMQ should not pay for them.
        broker.setUseJmx(false);
        broker.setAdvisorySupport(false);
        broker.getSystemUsage().getMemoryUsage().setLimit(Long.parseLong(option(arguments, "--memory-limit")));
        broker.getSystemUsage().getStoreUsage().setLimit(Long.parseLong(option(arguments, "--disk-limit")));
        // The example broker disables Nagle's algorithm too.
        broker.addConnector("stomp://" + address + "?transport.tcpNoDelay=true");
        broker.start();
        System.out.println("listening on " + address);
        broker.waitUntilStopped();
    }

    private static String option(String[] arguments, String name) {
        int index = List.of(arguments).indexOf(name);
        if (index < 0 || index + 1 == arguments.length) {
            throw new IllegalArgumentException(name + " and its value are required");
        }
        return arguments[index + 1];
    }
}
