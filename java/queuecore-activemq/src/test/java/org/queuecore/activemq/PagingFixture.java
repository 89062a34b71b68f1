package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.queuecore.activemq.Endpoint.fill;

import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.AfterParameterizedClassInvocation;
import org.junit.jupiter.params.BeforeParameterizedClassInvocation;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.MethodSource;

/** Runs a subclass's tests in each mode that its static {@code modes()} returns, with one broker JVM per mode. */
@Timeout(300)
@ParameterizedClass(name = "paging={0}")
@MethodSource("modes")
abstract class PagingFixture {
    static BrokerProcess broker;

    @Parameter
    Mode mode;
    @TempDir
    Path directory;

    @BeforeParameterizedClassInvocation
    static void launch(Mode mode) throws IOException {
        broker = mode.launch();
    }

    @AfterParameterizedClassInvocation
    static void end() {
        broker.close();
    }

    @AfterEach
    void stop() throws IOException {
        broker.stop();
    }

    static void assertAtMost(int most, String figure) throws IOException {
        int value = broker.number(figure);
        assertTrue(value <= most, figure + " is " + value);
    }

    void startWithBacklog(int messages, String... settings) throws Exception {
        broker.start(directory, settings);
        fill(broker, "WORK", messages);
        broker.restart();
    }
}
