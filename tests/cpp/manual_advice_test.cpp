// The manual's advice to brokers. Each test runs a scenario without the advice, to show the harm, and then with it.
#include "manual_advice/deadlocks.hpp"
#include "manual_advice/deduplication.hpp"
#include "manual_advice/delivery.hpp"
#include "manual_advice/reads.hpp"
#include "manual_advice/store.hpp"
#include "manual_advice/writes.hpp"

using namespace manual_advice;

namespace {

void a_confirmed_duplicate_is_not_lost_with_its_original() {
    CHECK_EQUAL(confirmed_messages_lost(OnDuplicate::confirm), 10);
    CHECK_EQUAL(confirmed_messages_lost(OnDuplicate::share_the_outcome), 0);
    CHECK_EQUAL(confirmed_messages_lost(OnDuplicate::ask_to_retry), 0);
}

void backpressure_does_not_let_retries_through() {
    CHECK_EQUAL(retries_accepted(Advice::ignored), 100);
    CHECK_EQUAL(retries_accepted(Advice::followed), 0);
}

void dropped_messages_do_not_leak_their_ids() {
    CHECK_EQUAL(live_ids_after_drops(Advice::ignored), 1000);
    CHECK_EQUAL(live_ids_after_drops(Advice::followed), 10);
}

void a_history_does_not_keep_the_memory_of_a_burst() {
    CHECK_AT_MOST(90, percent_of_peak_memory_kept(Advice::ignored));
    CHECK_AT_MOST(percent_of_peak_memory_kept(Advice::followed), 20);
}

void transactions_do_not_deadlock() {
    CHECK_EQUAL(transactions_committed(Transaction::holds_and_waits), 0);
    CHECK_EQUAL(transactions_committed(Transaction::releases_after_each_write), 16);
    CHECK_EQUAL(transactions_committed(Transaction::reserves_once), 16);
    CHECK_EQUAL(transactions_committed(Transaction::oldest_never_waits), 16);
}

void growing_requests_do_not_deadlock() {
    CHECK_EQUAL(growing_requests_completed(Advice::ignored), 0);
    CHECK_EQUAL(growing_requests_completed(Advice::followed), 100);
}

void consumers_that_publish_before_acknowledging_do_not_deadlock() {
    CHECK_AT_MOST(pipeline_results(&Broker::publish_reserved, 100), 800);
    CHECK_EQUAL(pipeline_results(&Broker::publish_reserved, 2), 1600);
    CHECK_EQUAL(pipeline_results(&Broker::publish, 100), 1600);
}

void a_blocked_publish_does_not_block_acknowledgements() {
    CHECK_EQUAL(acknowledgements_read(Advice::ignored), 0);
    CHECK_EQUAL(acknowledgements_read(Advice::followed), 200);
}

void hung_consumers_do_not_block_producers() {
    CHECK_EQUAL(delivered_beside_hung_consumers(&Broker::publish_reserved), 0);
    CHECK_EQUAL(delivered_beside_hung_consumers(&Broker::publish), 100);
}

void failed_writes_do_not_reorder_messages() {
    CHECK(!order_survives_failed_writes(Advice::ignored));
    CHECK(order_survives_failed_writes(Advice::followed));
}

void the_backlog_does_not_outgrow_its_disk_quota() {
    CHECK_EQUAL(peak_backlog(StoredBytes::untracked, 0), 300);
    CHECK_EQUAL(peak_backlog(StoredBytes::tracked, 0), 100);
}

void a_restart_does_not_extend_the_disk_quota() {
    CHECK_EQUAL(peak_backlog(StoredBytes::reset_by_restart, 80), 180);
    CHECK_EQUAL(peak_backlog(StoredBytes::tracked, 80), 100);
    CHECK_EQUAL(peak_backlog(StoredBytes::tracked, 150), 150); // the quota was lowered
}

void a_slow_socket_does_not_buffer_the_whole_backlog() {
    CHECK_AT_MOST(10 * messages_that_fit, peak_messages_in_send_buffer(Advice::ignored));
    CHECK_AT_MOST(peak_messages_in_send_buffer(Advice::followed), 10);
}

void a_released_poison_message_does_not_block_its_queue() {
    CHECK_EQUAL(processed_despite_poison(Advice::ignored), 9);
    CHECK_EQUAL(processed_despite_poison(Advice::followed), 99);
}

void a_stuck_consumer_does_not_block_other_keys() {
    CHECK_AT_MOST(delivered_to_healthy_key(Undeliverable::kept_in_flight), 100);
    CHECK_AT_MOST(delivered_to_healthy_key(Undeliverable::put_back), 100);
    CHECK_EQUAL(delivered_to_healthy_key(Undeliverable::moved_to_own_queue), 200);
}

} // namespace

int main() {
    store_test::only_a_correct_store_passes();
    reads::periodic_commits_skip_no_message();
    reads::a_late_page_causes_no_silent_loss(Advice::ignored);
    reads::a_late_page_causes_no_silent_loss(Advice::followed);
    reads::a_fast_store_does_not_monopolize_a_shared_group();
    a_confirmed_duplicate_is_not_lost_with_its_original();
    backpressure_does_not_let_retries_through();
    dropped_messages_do_not_leak_their_ids();
    a_history_does_not_keep_the_memory_of_a_burst();
    transactions_do_not_deadlock();
    growing_requests_do_not_deadlock();
    consumers_that_publish_before_acknowledging_do_not_deadlock();
    a_blocked_publish_does_not_block_acknowledgements();
    hung_consumers_do_not_block_producers();
    failed_writes_do_not_reorder_messages();
    the_backlog_does_not_outgrow_its_disk_quota();
    a_restart_does_not_extend_the_disk_quota();
    a_slow_socket_does_not_buffer_the_whole_backlog();
    a_released_poison_message_does_not_block_its_queue();
    a_stuck_consumer_does_not_block_other_keys();
}
