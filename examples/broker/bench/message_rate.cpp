// Prints the reference broker's messages per second with IDs, below max_ids. `benches/compare.sh broker-times` builds it
// for two releases, so it sets the page size, whose default differs between them.
#include "run.hpp"

#include <cstdio>

int main() {
    Workload workload{"live, 256 B, IDs"};
    workload.has_ids = true;
    workload.page_bytes = 8 << 20;
    workload.page_messages = 32'768;
    std::printf("%.0f\n", Run(workload).measure().per_second);
}
