// `make test` runs only a sample of the longest tests. CI runs them in full.
#ifndef QUEUECORE_TESTS_HARNESS_SAMPLE_HPP
#define QUEUECORE_TESTS_HARNESS_SAMPLE_HPP

#ifdef SAMPLE
constexpr bool is_sample = true;
#else
constexpr bool is_sample = false;
#endif

#endif
