package org.queuecore.activemq.internal;

/**
 * One read from the store. The cursor's monitor guards it.
 *
 * <p>KahaDB asks whether to go on after each message, JDBC before. A page that has said no never says yes again: JDBC goes on
 * to the next row of a durable subscription after a no, and would skip a message.
 */
public final class Page {
    private long bytesLeft;
    private int messagesLeft;
    private boolean hasEnded;
    private boolean hasHelped;

    /**
     * @param guaranteedBytes what the page may load without free memory; its last message may exceed that
     * @param pendingMessages the cursor's size. The store may have newer messages, which the cursor would get twice
     */
    public Page(long guaranteedBytes, int pendingMessages) {
        bytesLeft = guaranteedBytes;
        messagesLeft = pendingMessages;
    }

    public void add(int messageBytes) {
        bytesLeft -= messageBytes;
        messagesLeft--;
    }

    /** Whether the rules allow another message. */
    public boolean hasRoom(boolean hasFreeMemory) {
        return messagesLeft > 0 && (hasFreeMemory || bytesLeft > 0);
    }

    /** Whether the read goes on: as long as one of the two allows it. */
    public boolean continues(boolean activeMqAllows, boolean rulesAllow) {
        hasEnded |= !activeMqAllows && !rulesAllow;
        if (!hasEnded && !activeMqAllows) {
            recordHelp();
        }
        return !hasEnded;
    }

    /** Counts once per page. */
    public void recordHelp() {
        if (!hasHelped) {
            hasHelped = true;
            PagingEvent.READ_HELPED.record();
        }
    }
}
