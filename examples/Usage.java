import java.util.concurrent.TimeUnit;
import org.queuecore.UsageTracker;

class Usage {
    public static void main(String[] arguments) throws InterruptedException {
        // [limits]
        UsageTracker broker = new UsageTracker(1L << 30);                // 1 GiB for all queues
        try (UsageTracker queue = new UsageTracker(64L << 20, broker)) { // 64 MiB for this one
            if (queue.admit(1024, 5, TimeUnit.SECONDS)) {                // the producer waits here at either limit
                System.out.println(broker.usage() + " bytes in use");
                queue.decrease(1024);                                    // once the message has been consumed
            }
        }
        // [limits]
        System.out.println(broker.usage() + " at the end");
    }
}
// prints: 1024 bytes in use
// prints: 0 at the end
