// `median` and `quantile` for the tests and benchmarks. They live in the demo, so that a copy of the demo compiles.
#pragma once

#include "../../cpp-example/median.hpp"
