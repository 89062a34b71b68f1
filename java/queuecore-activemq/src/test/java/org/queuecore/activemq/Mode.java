package org.queuecore.activemq;

import java.io.IOException;
import java.util.List;
import java.util.Locale;

/** The values of {@code -Dqueuecore.paging}. */
enum Mode {
    OFF, CONSUMERS, TRUE;

    /**
     * Returns the {@code slow} modes if the tests run with {@code -Dslow=true}, and otherwise only the {@code quick}
     * mode.
     */
    static List<Mode> select(Mode quick, Mode... slow) {
        return Boolean.getBoolean("slow") ? List.of(slow) : List.of(quick);
    }

    BrokerProcess launch() throws IOException {
        return new BrokerProcess(BrokerProcess.AGENT, "-Dqueuecore.paging=" + this);
    }

    @Override
    public String toString() {
        return name().toLowerCase(Locale.ROOT);
    }
}
