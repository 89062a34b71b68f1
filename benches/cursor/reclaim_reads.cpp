// Prints the total store reads of the seeded workloads in tests/loads, with a socket for every consumer.
// `benches/compare.sh reclaim` also builds it in the sources of an earlier commit, such as 0.2.9 with its own sweep.
#include "../../tests/loads/case.hpp"
#include "../../tests/loads/restarts.hpp"

namespace {

Count reads_of(const paging::Workload& load, PagingPolicy policy) {
    paging::Run<queuecore::Group> run(load, {policy});
    Sockets sockets(run, {});
    const auto write = [&run](Bytes /*bytes*/, const Schedule::Event& on_sent) { run.world.schedule.after(run.world.send_time, on_sent); };
    for (Queue* queue : run.queues) sockets.connect(*queue, write);
    run.run(load.duration);
    return run.totals().reads;
}

} // namespace

int main() {
    for (const PagingPolicy policy : {PagingPolicy::weighted_quotas, PagingPolicy::equal_quotas}) {
        Count paging = 0, restarts = 0;
        for (std::uint64_t seed = 0; seed < seed_count(100); ++seed) paging += reads_of(paging::seeded_workload(seed), policy);
        for (std::uint64_t seed = 0; seed < seed_count(200); ++seed) restarts += drain(Restart(seed), policy, {}).reads;
        const char* const name = policy == PagingPolicy::equal_quotas ? "equal" : "weighted";
        std::cout << name << " quotas, paging\t" << paging << '\n' << name << " quotas, restarts\t" << restarts << '\n';
    }
}
