// The reference broker of examples/broker under failures. Link with -lsqlite3.
#include "broker_confirms.hpp"
#include "broker_connections.hpp"
#include "broker_consumers.hpp"
#include "broker_deduplication.hpp"
#include "broker_model.hpp"
#include "broker_producers.hpp"
#include "broker_removal.hpp"
#include "broker_spills.hpp"
#include "broker_transients.hpp"
#include "busy_neighbours.hpp"

int main(int /*count*/, char** arguments) {
    run_tests(arguments, store_fault_tests<Rig>());
    run_tests(arguments, memory_pressure_tests<Rig>());
    run_tests(arguments, unsent_body_tests<Rig>());
    run_tests(arguments, shared_connection_tests<Rig>());
    run_tests(arguments, busy_neighbour_tests<Rig>());
    run_tests(arguments, {TEST(deletes_gain_on_inserts_that_fill_every_commit)});
    run_tests(arguments, connection_tests());
    run_tests(arguments, producer_tests());
    run_tests(arguments, confirm_tests());
    run_tests(arguments, deduplication_tests());
    run_tests(arguments, consumer_tests());
    run_tests(arguments, removal_tests());
    run_tests(arguments, transient_tests());
    run_tests(arguments, spill_tests());
    run_tests(arguments, {TEST(random_calls_and_faults_agree_with_a_model)});
}
