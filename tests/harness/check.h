/* Assertions for C and C++ that terminate the test program and report the failed line. */
#ifndef CHECK_H
#define CHECK_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(condition) \
    ((condition) ? (void)0 : (fprintf(stderr, "%s:%d: %s\n", __FILE__, __LINE__, #condition), abort()))

static inline void check_equal(long long got, long long want, const char* text, const char* file, int line) {
    if (got == want) return;
    fprintf(stderr, "%s:%d: %s is %lld, not %lld\n", file, line, text, got, want);
    abort();
}

/* Compares two integers, and prints both if they differ. */
#define CHECK_EQUAL(got, want) check_equal((long long)(got), (long long)(want), #got, __FILE__, __LINE__)

static inline void check_at_most(long long got, long long max, const char* text, const char* file, int line) {
    if (got <= max) return;
    fprintf(stderr, "%s:%d: %s is %lld, more than %lld\n", file, line, text, got, max);
    abort();
}

/* Compares two integers, and prints both if the first is larger. */
#define CHECK_AT_MOST(got, max) check_at_most((long long)(got), (long long)(max), #got, __FILE__, __LINE__)

/* Calls a test of a rule of today's paging policy, unless the environment variable PROMISES_ONLY is set. */
#define RULE(call) (getenv("PROMISES_ONLY") != NULL ? (void)0 : (call))

/* Whether the library under test has the Cargo feature `engine`. */
static inline int is_new_engine(void) {
    const char* features = getenv("FEATURES");
    return features != NULL && strstr(features, "engine") != NULL;
}

#endif
