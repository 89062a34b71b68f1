import java.util.concurrent.TimeUnit;
import org.queuecore.UsageTracker;

public final class Usage {
    public static void main(String[] arguments) throws InterruptedException {
        UsageTracker broker = new UsageTracker(100);
        UsageTracker topic = new UsageTracker(0, broker);

        topic.increase(80);
        if (!broker.isBelow(70)) {
            System.out.println(broker.usage() + " of " + broker.limit() + " bytes are in use");
        }
        new Thread(() -> topic.decrease(80)).start();
        if (topic.reserve(50, 1, TimeUnit.MINUTES)) {
            System.out.println("50 bytes fit now");
            topic.decrease(50);
        }
    }
}

// prints: 80 of 100 bytes are in use
// prints: 50 bytes fit now
