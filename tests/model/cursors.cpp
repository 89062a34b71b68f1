// The trace of bare cursors, for tests/model/run.sh. It is a program of its own, so that it runs with libraries that have no groups.
#include "cursor_broker.hpp"
#include "program.hpp"

int main(int count, char** words) { return run_trace<CursorBroker>(count, words); }
