package org.queuecore.activemq;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.LongFunction;
import org.apache.activemq.usage.MemoryUsage;
import org.junit.jupiter.api.Test;

/** Compares the patched classes with stock ones, which come from a class loader that cannot see the agent. */
class SameAnswersIT {
    @Test
    void randomOperations() throws Exception {
        List<URL> classPath = new ArrayList<>();
        for (String entry : System.getProperty("java.class.path").split(":")) {
            if (!entry.equals(System.getProperty("agent"))) {
                classPath.add(Path.of(entry).toUri().toURL());
            }
        }
        try (URLClassLoader loader = new URLClassLoader(classPath.toArray(URL[]::new), ClassLoader.getPlatformClassLoader())) {
            assertNotEquals(MemoryUsage.class.getDeclaredFields().length,
                    loader.loadClass(MemoryUsage.class.getName()).getDeclaredFields().length);
            var constructor = loader.loadClass(UsageScript.class.getName()).getDeclaredConstructor();
            constructor.setAccessible(true);
            for (long seed = 0; seed < 300; seed++) {
                List<?> expected = (List<?>) ((LongFunction<?>) constructor.newInstance()).apply(seed);
                List<String> actual = new UsageScript().apply(seed);
                for (int i = 0; i < expected.size(); i++) {
                    assertEquals(expected.get(i), actual.get(i), "seed " + seed + ", line " + i);
                }
            }
        }
    }

    @Test
    void theLimiterChangesWithoutNotice() {
        MemoryUsage usage = new MemoryUsage();
        usage.setLimit(1_000_000);
        usage.getLimiter().setLimit(1_400_000);
        usage.increaseUsage(1_000_000);
        assertEquals(71, usage.getPercentUsage());
    }
}
