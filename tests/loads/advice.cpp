// The manual's advice to brokers. Each test runs a scenario without the advice, to show the harm, and then with it. Where
// the size of that harm depends on the paging policy, its check is a rule.
#include "advice/deadlocks.hpp"
#include "advice/deduplication.hpp"
#include "advice/delivery.hpp"
#include "advice/stores.hpp"
#include "advice/writes.hpp"
#include "case.hpp"

namespace advice {

TEST_CASE("a_confirmed_duplicate_is_not_lost_with_its_original") {
    CHECK_EQUAL(confirmed_messages_lost(OnDuplicate::confirm), 10);
    CHECK_EQUAL(confirmed_messages_lost(OnDuplicate::share_the_outcome), 0);
    CHECK_EQUAL(confirmed_messages_lost(OnDuplicate::ask_to_retry), 0);
}

TEST_CASE("backpressure_does_not_let_retries_through") {
    CHECK_EQUAL(retries_accepted(Advice::ignored), 100);
    CHECK_EQUAL(retries_accepted(Advice::followed), 0);
}

TEST_CASE("dropped_messages_do_not_leak_their_ids") {
    CHECK_EQUAL(live_ids_after_drops(Advice::ignored), 1000);
    CHECK_EQUAL(live_ids_after_drops(Advice::followed), 10);
}

TEST_CASE("a_history_does_not_keep_the_memory_of_a_burst") {
    CHECK_AT_MOST(90, percent_of_peak_memory_kept(Advice::ignored));
    CHECK_AT_MOST(percent_of_peak_memory_kept(Advice::followed), 20);
}

TEST_CASE("transactions_do_not_deadlock") {
    CHECK_EQUAL(transactions_committed(Transaction::holds_and_waits), 0);
    CHECK_EQUAL(transactions_committed(Transaction::releases_after_each_write), 16);
    CHECK_EQUAL(transactions_committed(Transaction::reserves_once), 16);
    CHECK_EQUAL(transactions_committed(Transaction::oldest_never_waits), 16);
}

TEST_CASE("growing_requests_do_not_deadlock") {
    CHECK_EQUAL(growing_requests_completed(Advice::ignored), 0);
    CHECK_EQUAL(growing_requests_completed(Advice::followed), 100);
}

TEST_CASE("consumers_that_publish_before_acknowledging_do_not_deadlock") {
    RULE(CHECK(pipeline_results(&Broker::publish_reserved, 100) <= 800));
    CHECK_EQUAL(pipeline_results(&Broker::publish_reserved, 2), 1600);
    CHECK_EQUAL(pipeline_results(&Broker::publish, 100), 1600);
}

TEST_CASE("a_blocked_publish_does_not_block_acknowledgements") {
    CHECK_EQUAL(acknowledgements_read(Advice::ignored), 0);
    CHECK_EQUAL(acknowledgements_read(Advice::followed), 200);
}

TEST_CASE("hung_consumers_do_not_block_producers") {
    RULE(CHECK(delivered_beside_hung_consumers(&Broker::publish_reserved) == 0));
    CHECK_EQUAL(delivered_beside_hung_consumers(&Broker::publish), 100);
}

TEST_CASE("failed_writes_do_not_reorder_messages") {
    CHECK(!order_survives_failed_writes(Advice::ignored));
    CHECK(order_survives_failed_writes(Advice::followed));
}

TEST_CASE("the_backlog_does_not_outgrow_its_disk_quota") {
    CHECK_EQUAL(peak_backlog(StoredBytes::untracked, 0), 300);
    CHECK_EQUAL(peak_backlog(StoredBytes::tracked, 0), 100);
}

TEST_CASE("a_restart_does_not_extend_the_disk_quota") {
    CHECK_EQUAL(peak_backlog(StoredBytes::reset_by_restart, 80), 180);
    CHECK_EQUAL(peak_backlog(StoredBytes::tracked, 80), 100);
    CHECK_EQUAL(peak_backlog(StoredBytes::tracked, 150), 150); // the quota was lowered
}

TEST_CASE("a_slow_socket_does_not_buffer_the_whole_backlog") {
    CHECK_AT_MOST(10 * messages_that_fit, peak_messages_in_send_buffer(Advice::ignored));
    CHECK_AT_MOST(peak_messages_in_send_buffer(Advice::followed), 10);
}

TEST_CASE("a_released_poison_message_does_not_block_its_queue") {
    CHECK_EQUAL(processed_despite_poison(Advice::ignored), 9);
    CHECK_EQUAL(processed_despite_poison(Advice::followed), 99);
}

TEST_CASE("a_stuck_consumer_does_not_block_other_keys") {
    CHECK_AT_MOST(delivered_to_healthy_key(Undeliverable::kept_in_flight), 100);
    CHECK_AT_MOST(delivered_to_healthy_key(Undeliverable::put_back), 100);
    CHECK_EQUAL(delivered_to_healthy_key(Undeliverable::moved_to_own_queue), 200);
}

void check(Count (*harm)(Advice), Count max, const char* unit) {
    expect({harm(Advice::followed), max, unit});
    RULE(CHECK(harm(Advice::ignored) > max));
}

TEST_CASE("reads_that_wait_for_a_connection_keep_the_throughput") { check(loss_at_busy_store, 10, "% of the throughput lost"); }
TEST_CASE("consumer_at_expiry_edge_advised") { check(loss_at_expiry_edge, 50, "% of the throughput lost"); }
TEST_CASE("lost_file_of_store_advised") { check(seconds_to_pass_lost_file, 10, "seconds"); }
TEST_CASE("delayed_failures_spare_a_store_that_is_down") { check(failed_reads_per_second_and_queue, 2, "failed reads per second"); }
TEST_CASE("ack_holes_in_table") { check(rows_read_per_ack_hole, 3, "rows per message"); }

} // namespace advice
