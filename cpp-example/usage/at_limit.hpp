// 16 producers and 4 consumers share a memory limit of 64 MiB. Producers are faster, so memory is always full, and a message has
// to wait until a consumer frees another one. This is how a broker runs under pressure.
#pragma once

#include "../report.hpp"
#include "rounds.hpp"

// Its figures are the three throughputs, and then the three counts of context switches.
RowResult run_at_limit();

// Its first column is the messages per second.
Table table_at_limit(const RowResult& result);
