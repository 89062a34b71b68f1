package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * With paging, each {@link Scenario} scores at least as much as on a broker without the agent. {@code -Dfills=50,75} runs
 * them all with idle queues at these percentages, and {@code -Dfigures=true} prints the scores.
 */
@Timeout(300)
class ComparisonIT {
    private static BrokerProcess unchanged;
    private static BrokerProcess paging;

    @TempDir
    private Path folder;

    @BeforeAll
    static void launch() throws IOException {
        unchanged = new BrokerProcess();
        paging = new BrokerProcess(BrokerProcess.AGENT, BrokerProcess.PAGING);
    }

    @AfterAll
    static void end() {
        unchanged.close();
        paging.close();
    }

    static Stream<Arguments> rows() {
        return Stream.of(Scenario.values()).flatMap(scenario ->
                Stream.of(System.getProperty("fills", Integer.toString(scenario.healthyFill)).split(","))
                        .map(fill -> Arguments.of(scenario, Integer.parseInt(fill))));
    }

    @ParameterizedTest(name = "{0} at {1} %")
    @MethodSource("rows")
    void pagingIsNoWorse(Scenario scenario, int fill) throws Exception {
        int control = score(scenario, unchanged, fill, 0);
        int goal = fill <= scenario.healthyFill ? scenario.fullScore : control;
        int score = score(scenario, paging, fill, goal);
        String text = scenario + " at " + fill + " %: unchanged " + control + ", paging " + score + " of " + scenario.fullScore;
        if (Boolean.getBoolean("figures")) {
            System.out.println(text);
        }
        assertEquals("true", paging.ask("PagingActive"));
        assertTrue(score >= goal, text);
    }

    private int score(Scenario scenario, BrokerProcess broker, int fill, int goal) throws Exception {
        try (Trial trial = new Trial(broker, folder, fill, goal)) {
            return scenario.run(trial);
        }
    }
}
