// 16 producers and 4 consumers share a memory limit of 64 MiB. The producers are faster, so memory is always full, and
// each message has to wait until a consumer releases another. This is how a broker runs under backpressure.
#pragma once

#include "../report.hpp"
#include "rounds.hpp"

// The row contains the three throughputs, followed by the three counts of context switches.
RowResult run_at_limit();

// The table's first column is the throughput in messages per second.
Table table_at_limit(const RowResult& result);
