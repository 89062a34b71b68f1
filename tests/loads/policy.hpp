// The paging policy that a suite runs with. tests/loads/run.sh sets the variable for a suite whose name has +weighted.
#ifndef QUEUECORE_TESTS_LOADS_POLICY_HPP
#define QUEUECORE_TESTS_LOADS_POLICY_HPP

#include <queuecore.hpp>

#include <cstdlib>

using queuecore::PagingPolicy;

inline PagingPolicy policy_under_test() {
    return std::getenv("WEIGHTED") != nullptr ? PagingPolicy::weighted_quotas : PagingPolicy::equal_quotas;
}

#endif
