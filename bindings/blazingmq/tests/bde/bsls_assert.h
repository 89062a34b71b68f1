#pragma once
#include <stdexcept>
// A failed assertion throws, so that a test can expect it.
#define BSLS_ASSERT(CONDITION) ((CONDITION) ? void() : throw std::logic_error(#CONDITION))
#define BSLS_ASSERT_SAFE(CONDITION) BSLS_ASSERT(CONDITION)
