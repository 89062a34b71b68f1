import java.util.concurrent.TimeUnit;
import org.queuecore.UsageTracker;

class Usage {
    public static void main(String[] arguments) throws InterruptedException {
        UsageTracker broker = new UsageTracker(1 << 30);
        try (UsageTracker queue = new UsageTracker(64 << 20, broker)) {
            if (queue.reserve(1024, 5, TimeUnit.SECONDS)) {
                System.out.println(broker.usage() + " bytes in use");
            }
        }
        System.out.println(broker.usage() + " after the queue has been closed");
    }
}
// prints: 1024 bytes in use
// prints: 0 after the queue has been closed
