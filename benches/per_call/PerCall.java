import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.queuecore.Admission;
import org.queuecore.UsageTracker;

/**
 * {@code PerCall SCALE} times {@code admitAsync}, from the call to the end of its callback. It prints a row and its
 * nanoseconds on each line, for {@code run.py}, which also describes the workload.
 */
final class PerCall {
    private static final long LIMIT = 1L << 30;
    private static final long MESSAGE_BYTES = 1024;

    private final UsageTracker broker = new UsageTracker(LIMIT);
    private final List<UsageTracker> queues = new ArrayList<>();
    private final int requests;

    private PerCall(int scale) {
        requests = 1000 * scale;
        while (queues.size() < 100 * scale) {
            queues.add(new UsageTracker(LIMIT, broker));
        }
    }

    /** Makes the requests, runs {@code next} on their admissions, and waits for all callbacks. */
    private void request(Admission.Outcome expected, Consumer<List<Admission>> next) {
        CountDownLatch callbacks = new CountDownLatch(requests);
        List<Admission> admissions = new ArrayList<>(requests);
        for (int i = 0; i < requests; i++) {
            admissions.add(queues.get(i % queues.size()).admitAsync(MESSAGE_BYTES, 1, TimeUnit.HOURS, Runnable::run, admission -> {
                if (admission.outcome() == expected) {
                    callbacks.countDown();
                }
                admission.close();
            }));
        }
        next.accept(admissions);
        try {
            if (!callbacks.await(1, TimeUnit.MINUTES)) {
                throw new IllegalStateException("a request has not ended as " + expected);
            }
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    private void grantAtOnce() {
        request(Admission.Outcome.GRANTED, _ -> { });
    }

    private void grantAfterWait() {
        broker.increase(LIMIT);
        request(Admission.Outcome.GRANTED, _ -> broker.decrease(LIMIT));
    }

    private void cancel() {
        broker.increase(LIMIT);
        request(Admission.Outcome.CANCELLED, admissions -> admissions.forEach(Admission::cancel));
        broker.decrease(LIMIT);
    }

    /** Repeats {@code round} for at least {@code duration}, and returns the nanoseconds per request. */
    private double repeat(Runnable round, Duration duration) {
        long start = System.nanoTime();
        long rounds = 0;
        for (; System.nanoTime() - start < duration.toNanos(); rounds++) {
            round.run();
        }
        return (double) (System.nanoTime() - start) / (rounds * requests);
    }

    private void print(String row, Runnable round) {
        repeat(round, Duration.ofSeconds(2)); // warms up the JIT compiler
        IO.println(row + "\t" + repeat(round, Duration.ofSeconds(1)));
    }

    public static void main(String[] args) {
        PerCall calls = new PerCall(Integer.parseInt(args[0]));
        calls.print("admitAsync, at once", calls::grantAtOnce);
        calls.print("admitAsync, after a wait", calls::grantAfterWait);
        calls.print("admitAsync, cancelled", calls::cancel);
    }
}
