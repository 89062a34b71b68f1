// The trace of groups, for tests/model/run.sh.
#include "group_broker.hpp"
#include "program.hpp"

int main(int count, char** words) { return run_trace<GroupBroker>(count, words); }
