package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfSystemProperty;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Runs each {@link Scenario} with paging. With {@code -Dfills=50,98.5}, the test compares both paging modes with stock
 * ActiveMQ while queues without consumers hold those percentages of the memory limit, and prints the scores.
 */
@Timeout(300)
class ComparisonIT {
    private static BrokerProcess unchanged;
    private static BrokerProcess consumers;
    private static BrokerProcess full;

    @TempDir
    private Path directory;

    @BeforeAll
    static void launch() throws IOException {
        unchanged = new BrokerProcess();
        consumers = Mode.CONSUMERS.launch();
        full = Mode.TRUE.launch();
    }

    @AfterAll
    static void end() {
        unchanged.close();
        consumers.close();
        full.close();
    }

    /**
     * This test runs only with {@code paging=true}, which includes all the code of {@code paging=consumers}.
     * {@code DURABLE_AHEAD} is excluded, because read-ahead for durable subscribers costs memory even when queues
     * without consumers hold very little.
     */
    @ParameterizedTest
    @EnumSource(mode = EnumSource.Mode.EXCLUDE, names = "DURABLE_AHEAD")
    void aHealthyBrokerReachesTheFullScore(Scenario scenario) throws Exception {
        assertEquals(scenario.fullScore, score(scenario, full, true, scenario.healthyFill, scenario.fullScore));
    }

    static Stream<Arguments> rows() {
        return Stream.of(Scenario.values()).flatMap(scenario -> Stream.of(System.getProperty("fills").split(","))
                .map(fill -> Arguments.of(scenario, Double.parseDouble(fill))));
    }

    @ParameterizedTest(name = "{0} at {1} %")
    @MethodSource("rows")
    @EnabledIfSystemProperty(named = "fills", matches = ".+")
    void pagingIsNoWorse(Scenario scenario, double fill) throws Exception {
        int control = score(scenario, unchanged, true, fill, 0);
        int uncached = score(scenario, unchanged, false, fill, 0);
        int goal = scenario.goalOfModeTrue(fill, control, uncached);
        int consumersScore = score(scenario, consumers, true, fill, control);
        int fullScore = score(scenario, full, true, fill, goal);
        String text = scenario + " at " + fill + " %: unchanged " + control + ", consumers " + consumersScore + ", useCache=false "
                + uncached + ", true " + fullScore + " of " + scenario.fullScore;
        System.out.println(text);
        assertEquals("consumers", consumers.ask("PagingMode"));
        assertEquals("true", full.ask("PagingMode"));
        assertTrue(consumersScore >= control && fullScore >= goal, text);
    }

    private int score(Scenario scenario, BrokerProcess broker, boolean usesCache, double fill, int goal) throws Exception {
        try (Trial trial = new Trial(broker, usesCache, directory, fill, goal)) {
            return scenario.run(trial);
        }
    }
}
