// Checks that a correct broker raises no false alarm about missing messages.
#ifndef QUEUECORE_TESTS_HARNESS_MISSING_HPP
#define QUEUECORE_TESTS_HARNESS_MISSING_HPP

#include "check.h"
#include <queuecore.h>

// `benches/compare.sh rejections` measures against a library that releases every body, and that lacks this function.
// NOLINTNEXTLINE(readability-redundant-declaration)
extern "C" [[gnu::weak]] qc_status qc_group_get_missing_messages(const qc_group* group, uint64_t* count);

inline void check_nothing_missing(const qc_group* group) {
    if (qc_group_get_missing_messages == nullptr) return;
    uint64_t missing = 0;
    CHECK_EQUAL(qc_group_get_missing_messages(group, &missing), QC_OK);
    CHECK_EQUAL(missing, 0);
}

#endif
