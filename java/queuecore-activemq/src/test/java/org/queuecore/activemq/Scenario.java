package org.queuecore.activemq;

import static jakarta.jms.Session.AUTO_ACKNOWLEDGE;
import static jakarta.jms.Session.CLIENT_ACKNOWLEDGE;
import static jakarta.jms.Session.SESSION_TRANSACTED;
import static org.queuecore.activemq.Trial.PERCENT;

import jakarta.jms.Message;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.command.ActiveMQBytesMessage;

/**
 * Workloads that paging could harm while queues without consumers hold memory. Each workload returns a score, and
 * higher is better.
 */
enum Scenario {
    /** Counts the messages that the expiry task removes from behind a message that never expires. */
    EXPIRY(97, 50) {
        @Override
        int run(Trial trial) throws Exception {
            trial.fillIdleQueues();
            return expire(trial, sendShortLived(trial));
        }
    },
    /**
     * Counts expired messages like {@link #EXPIRY}, but sends them before a restart, so the cursor has not seen them.
     */
    EXPIRY_AFTER_RESTART(98, 50) {
        @Override
        int run(Trial trial) throws Exception {
            int sent = sendShortLived(trial);
            trial.fillIdleQueues();
            return expire(trial, sent);
        }
    },
    /**
     * Counts how many of two resent messages the broker drops as duplicates. Both originals have been consumed. The
     * first is resent while the queue is empty, and the second while the queue holds a new message.
     */
    RESEND(98, 2) {
        @Override
        int run(Trial trial) throws Exception {
            trial.fillIdleQueues();
            if (trial.isFull()) {
                return 0;
            }
            Endpoint sender = trial.sender("WORK", AUTO_ACKNOWLEDGE);
            ActiveMQBytesMessage[] consumed = {new ActiveMQBytesMessage(), new ActiveMQBytesMessage()};
            for (ActiveMQBytesMessage message : consumed) {
                message.setIntProperty("number", 0);
                sender.producer.send(message);
                message.setProducerId(message.getMessageId().getProducerId());
                Endpoint.drain(trial.broker, "WORK", 1);
            }
            sender.connection.syncSendPacket(consumed[0].copy());
            sender.send(0, 1);
            sender.connection.syncSendPacket(consumed[1].copy());
            trial.closeClients();
            trial.broker.restart();
            return 3 - trial.broker.number("size", "WORK");
        }
    },
    /** Counts the messages that the JMX copy operation copies, plus one point if it reports having copied them all. */
    COPY(92, 501) {
        @Override
        int run(Trial trial) throws Exception {
            trial.fillIdleQueues();
            trial.send("WORK", 500, 100, 0);
            int reported = trial.broker.number("copy", "WORK", "COPY");
            trial.closeClients();
            trial.broker.restart(); // Restarting completes pending writes, so the store's count includes every copy.
            return trial.broker.number("size", "COPY") + (reported == 500 ? 1 : 0);
        }
    },
    /**
     * Scores 1 if many queues with one large message each stay within the memory limit plus the reserve pool. The limit
     * and the pool may each be exceeded by one message.
     */
    HEAP(100, 1) {
        @Override
        int run(Trial trial) throws Exception {
            for (int queue = 0; queue < 25; queue++) {
                trial.send("WORK" + queue, 1, 3 * PERCENT, 0);
            }
            trial.fillIdleQueues();
            int percent = trial.fill;
            for (int queue = 0; queue < 25; queue++) {
                Endpoint receiver = trial.receiver("WORK" + queue + "?consumer.prefetchSize=0", CLIENT_ACKNOWLEDGE);
                percent += receiver.consumer.receiveNoWait() == null ? 0 : 3;
            }
            return percent <= 116 ? 1 : 0;
        }
    },
    /** Scores 1 if three sends complete before slow consumers have acknowledged a quarter of their backlogs. */
    PRODUCER_TURN(75, 1) {
        @Override
        int run(Trial trial) throws Exception {
            for (int queue = 0; queue < 8; queue++) {
                trial.send("WORK" + queue, 10, 6 * PERCENT, 0);
            }
            trial.fillIdleQueues();
            BlockingQueue<Message> inFlight = new LinkedBlockingQueue<>();
            for (int queue = 0; queue < 8; queue++) {
                trial.receiver("WORK" + queue, ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE).consumer.setMessageListener(inFlight::add);
            }
            while (!trial.isFull()) {
                Thread.sleep(10);
            }
            Endpoint sender = trial.sender("OUT", AUTO_ACKNOWLEDGE);
            FutureTask<Void> sends = new FutureTask<>(() -> {
                sender.sendRange(0, 3);
                return null;
            });
            new Thread(sends).start();
            for (int acknowledged = 0; acknowledged < 20 && !sends.isDone(); Thread.sleep(100)) {
                if (trial.isFull() && trial.broker.number("callbacks") > 0) { // The producer is blocked.
                    Message next = inFlight.poll(trial.timeoutMillis(0), TimeUnit.MILLISECONDS);
                    if (next == null) {
                        return 0;
                    }
                    next.acknowledge();
                    acknowledged++;
                }
            }
            return trial.broker.number("size", "OUT") / 3;
        }
    },
    /** Counts the messages that a durable subscriber receives and forwards to a queue at 98 % memory usage. */
    FORWARD(98, 200) {
        @Override
        int run(Trial trial) throws Exception {
            Endpoint.drain(trial.broker, "topic://NEWS", 0);
            trial.send("topic://NEWS", fullScore, 1024, 0);
            trial.fillIdleQueues();
            trial.broker.occupy(Math.max(98 - trial.fill, 0));
            Endpoint subscriber = trial.receiver("topic://NEWS?consumer.prefetchSize=8", AUTO_ACKNOWLEDGE);
            Endpoint sender = trial.sender("OUT", AUTO_ACKNOWLEDGE);
            Endpoint receiver = trial.receiver("OUT", SESSION_TRANSACTED);
            int score = 0;
            while (score < fullScore && subscriber.consumer.receive(trial.timeoutMillis(score)) != null && !trial.isFull()) {
                sender.send(score, 1);
                receiver.expectRange(score, ++score);
                receiver.session.commit();
            }
            return score;
        }
    },
    /**
     * Sends messages, fills the broker's memory, and then counts how many a consumer receives in transactions of 20.
     */
    BATCH_AT_FULL(98, 100) {
        @Override
        int run(Trial trial) throws Exception {
            trial.fillIdleQueues();
            trial.broker.ask("create", "100");
            trial.send("WORK", fullScore, 100, 0);
            trial.broker.occupy(100 - trial.fill);
            return trial.receiveInBatches("WORK", fullScore, 20);
        }
    },
    /**
     * Counts the messages received in transactions of 10, after queues without consumers were browsed at the memory
     * limit.
     */
    BROWSED_AT_FULL(100, 50) {
        @Override
        int run(Trial trial) throws Exception {
            for (int queue = 0; queue < 6; queue++) {
                trial.send("BROWSED" + queue, 15, PERCENT / 5, 0);
            }
            trial.send("WORK", fullScore, 5 << 10, 0);
            trial.fillIdleQueues();
            trial.broker.occupy(100 - trial.fill);
            for (int queue = 0; queue < 6; queue++) {
                trial.broker.ask("browse", "BROWSED" + queue);
            }
            return trial.receiveInBatches("WORK", fullScore, 10);
        }
    },
    /**
     * Counts the messages received in a single transaction at the memory limit. The first 30 use 3 % of the limit, and
     * the other 20 were sent at up to 98 % memory usage.
     */
    TAIL_AT_FULL(92, 50) {
        @Override
        int run(Trial trial) throws Exception {
            trial.fillIdleQueues();
            trial.broker.occupy(-4);
            trial.send("WORK", 30, PERCENT / 10 - 1024, 0);
            trial.broker.occupy(Math.min(95 - trial.fill, 0));
            trial.send("WORK", 20, 100, 0);
            trial.broker.occupy(100 - trial.fill);
            return trial.receiveInBatches("WORK", fullScore, fullScore);
        }
    },
    /** Counts the duplicates that are dropped permanently when a network bridge resends three consumed messages. */
    RESEND_BRIDGED(92, 3) {
        @Override
        int run(Trial trial) throws Exception {
            trial.fillIdleQueues();
            if (trial.isFull()) {
                return 0;
            }
            Endpoint sender = trial.sender("WORK", AUTO_ACKNOWLEDGE);
            List<ActiveMQBytesMessage> consumed = new ArrayList<>();
            for (int number = 0; number < fullScore; number++) {
                ActiveMQBytesMessage message = Endpoint.message(number, 10);
                // KahaDB on the forwarding broker would have set this flag, which marks an asynchronous write.
                message.setRecievedByDFBridge(true);
                sender.producer.send(message);
                message.setProducerId(message.getMessageId().getProducerId());
                consumed.add(message);
            }
            Endpoint.drain(trial.broker, "WORK", fullScore);
            for (ActiveMQBytesMessage message : consumed) {
                sender.connection.syncSendPacket(message.copy());
            }
            trial.broker.ask("browse", "WORK");
            trial.closeClients();
            trial.broker.restart();
            return fullScore - trial.broker.number("size", "WORK");
        }
    },
    /**
     * Scores the percentage of the broker's memory that remains free after a durable subscriber stalls. Before the
     * subscriber connects, 30 % is free. Its prefetched messages take 15 %, so the full score is the remaining 15.
     */
    DURABLE_AHEAD(50, 15) {
        @Override
        int run(Trial trial) throws Exception {
            Endpoint.drain(trial.broker, "topic://NEWS", 0);
            trial.send("topic://NEWS", 150, 3 * PERCENT / 20 - 1024, 0);
            trial.fillIdleQueues();
            trial.broker.occupy(70 - trial.fill);
            trial.receiver("topic://NEWS?consumer.prefetchSize=101", CLIENT_ACKNOWLEDGE).awaitBroker();
            return 100 - trial.broker.number("percent");
        }
    };

    /**
     * {@code paging=true} must reach the full score as long as queues without consumers hold at most this percentage of
     * the memory limit. The quick test runs at this percentage.
     */
    final int healthyFill;
    final int fullScore;

    Scenario(int healthyFill, int fullScore) {
        this.healthyFill = healthyFill;
        this.fullScore = fullScore;
    }

    /**
     * Returns the score that {@code paging=true} must reach. Apart from the drawbacks listed in the agent's README, that
     * mode must reach the better of stock ActiveMQ's two scores, with and without its cache.
     */
    int goalOfModeTrue(double fill, int unchanged, int withoutCache) {
        if (this == DURABLE_AHEAD) {
            // Read-ahead may use a quarter of the prefetch window, or about 4 % of the memory limit.
            return unchanged - 4;
        }
        if (fill <= healthyFill) {
            return fullScore;
        }
        return this == TAIL_AT_FULL || this == RESEND_BRIDGED ? withoutCache : Math.max(unchanged, withoutCache);
    }

    abstract int run(Trial trial) throws Exception;

    private static int sendShortLived(Trial trial) throws Exception {
        return trial.send("WORK", 1, 10 << 10, 0) + trial.send("WORK", 50, 1024, ExpiryClock.TIME_TO_LIVE);
    }

    private static int expire(Trial trial, int sent) throws Exception {
        trial.broker.ask("create", "100");
        trial.broker.ask("advanceClock");
        trial.broker.ask("expire", "WORK");
        return sent - trial.broker.number("size", "WORK");
    }
}
