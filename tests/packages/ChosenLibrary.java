package org.queuecore;

/** Prints the library that the jar on the class path would load. Arguments: {@code os.name}, {@code os.arch}, the JVM's program. */
final class ChosenLibrary {
    private ChosenLibrary() {
    }

    public static void main(String[] arguments) {
        System.out.println(NativeLibrary.resourceFor(Platform.of(arguments[0], arguments[1], arguments[2])).orElse("none"));
    }
}
