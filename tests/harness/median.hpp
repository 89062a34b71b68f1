// `median` and `quantile` for the tests and benchmarks. The demo defines them, so that it builds without this directory.
#pragma once

#include "../../cpp-example/median.hpp"
