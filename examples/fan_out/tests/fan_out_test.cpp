// The topics of examples/fan_out. The seeded tests are in workloads.cpp. Link with -lsqlite3 and
// doctest_main.cpp.
#include "fan_out_broker.hpp"
#include "fan_out_cache.hpp"
#include "fan_out_kills.hpp"
