// These functions are compiled separately, so that the compiler cannot remove the calls.
#include "empty_calls.hpp"

qc_status empty_increase(void*, std::uint64_t) { return QC_OK; }
qc_status empty_decrease(void*, std::uint64_t) { return QC_OK; }
std::int32_t empty_percent(const void*) { return 0; }
std::int32_t empty_is_full(const void*) { return 0; }
