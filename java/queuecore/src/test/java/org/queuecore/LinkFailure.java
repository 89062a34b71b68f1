package org.queuecore;

import java.util.List;

/** Assertions on the text of an {@link UnsatisfiedLinkError}, for the test programs that {@link SeparateJvm} runs. */
final class LinkFailure {
    private LinkFailure() {
    }

    static void expectInEachUse(String text) {
        List<Runnable> uses = List.of(() -> new UsageTracker(1), () -> new UsageTracker(1, null), NativeLibrary::version,
                NativeLibrary::load, () -> new UsageTracker(1));
        for (Runnable use : uses) {
            expectIn(use, text);
        }
    }

    static void expectIn(Runnable use, String text) {
        try {
            use.run();
            throw new AssertionError("no error");
        } catch (UnsatisfiedLinkError e) {
            if (!e.getMessage().contains(text)) {
                throw e;
            }
        }
    }
}
