// Runs all tests of a program, or the one that its argument names.
#ifndef QUEUECORE_TESTS_EXAMPLES_RUNNER_HPP
#define QUEUECORE_TESTS_EXAMPLES_RUNNER_HPP

#include "../check.h"

#include <string>
#include <unistd.h>
#include <vector>

struct Test {
    std::string name;
    void (*run)();
};
#define TEST(...) (Test{#__VA_ARGS__, __VA_ARGS__})

// Returns the number in an environment variable.
inline int setting(const char* name, int otherwise) {
    const char* text = getenv(name);
    return text != nullptr ? std::stoi(text) : otherwise;
}

inline void run_tests(char** arguments, const std::vector<Test>& tests) {
    for (const Test& test : tests) {
        if (arguments[1] != nullptr && test.name.rfind(arguments[1], 0) != 0) continue;
        fprintf(stderr, "  %s\n", test.name.c_str());
        alarm(120); // only turns a hang into a failure
        test.run();
    }
}

#endif
