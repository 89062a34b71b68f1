package org.queuecore.activemq;

import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Prints the entries of {@code known-classes.properties} for the given ActiveMQ jars, and fails if the agent lacks any
 * of them. Each jar's name ends with {@code -VERSION.jar}, and the oldest comes first.
 */
final class KnownClasses {
    private KnownClasses() {
    }

    public static void main(String[] jars) throws IOException {
        Set<String> names = new LinkedHashSet<>();
        for (Feature feature : Feature.values()) {
            feature.checkedCode().forEach(name -> names.add(ClassFiles.ACTIVEMQ + name));
        }
        List<String> refusals = new ArrayList<>();
        for (String name : names) {
            // For each checksum, the first release of each major version that has it.
            Map<String, Map<Character, String>> releases = new LinkedHashMap<>();
            for (String jar : jars) {
                try (URLClassLoader loader = new URLClassLoader(new URL[] {Path.of(jar).toUri().toURL()}, null)) {
                    if (loader.findResource(name.split("\\.")[0] + ".class") == null) {
                        continue;
                    }
                    ClassFiles classFiles = new ClassFiles(loader);
                    String version = jar.substring(jar.lastIndexOf('-') + 1, jar.lastIndexOf('.'));
                    releases.computeIfAbsent(classFiles.keyOf(name), key -> new LinkedHashMap<>())
                            .putIfAbsent(version.charAt(0), version);
                    classFiles.requireKnown(name);
                } catch (IncompatibleClassChangeError e) {
                    refusals.add(jar + ": " + e.getMessage());
                }
            }
            releases.forEach((key, firsts) -> System.out.println(key + " = " + String.join(" ", firsts.values())));
        }
        refusals.forEach(System.err::println);
        System.exit(refusals.isEmpty() ? 0 : 1);
    }
}
