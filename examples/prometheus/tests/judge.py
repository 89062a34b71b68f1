#!/usr/bin/env python3
"""judge.py RULES SCRAPES: lets promtool check which alerts fire for the output of brokers.cpp, and which queues they name."""
import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

SCRAPES = 81
# The alerts of each broker, without the prefix of their names. No others may fire.
HEALTHY: dict[str, list[str]] = {
    "idle": [],
    "keeps_up": [],
    "backlogs": [],
    "background_reads": [],
    "long_line_of_reads": [],
    "slow_consumer_at_own_limit": [],
    "long_jobs_at_own_limits": [],
    "rare_failed_read": [],
    "rows_reported_a_minute_late": [],
    "consumer_pauses_during_read": [],
    "offline_subscribers": [],
    "offline_subscribers_at_busy_broker": [],
    "offline_subscribers_beside_pages_of_eight": [],
    "offline_subscribers_get_messages_while_connecting": [],
    "credit_withdrawn": [],
    "bursts_fill_write_budget": [],
    "slow_consumer": [],
    "rare_messages_always_in_flight": [],
    "first_delivery_after_idleness": [],
    "consumer_leaves_for_good": [],
    "consumer_returns_after_long_absence": [],
    "returning_consumer_fails_once": [],
    "subscriber_loses_its_link_three_times": [],
    "unrelated_rejections": [],
    "most_messages_rejected": [],
    "everything_put_back": [],
    "short_write_outage": [],
    "restart_resumes_old_write": [],
    "dedup_short_write_outage": [],
    "dedup_without_cap": [],
    "dedup_just_below_cap": [],
    "large_messages": ["ShortPages"],
    "rare_polls": ["ShortPages"],
    "large_prefetch": ["ProducerWaitsLong"],
    "throttled_producers": ["MemoryStaysFull"],
    "saturated_write_budget": ["MemoryStaysFull"],
}
INCIDENTS: dict[str, list[str]] = {
    "short_pages": ["ShortPages"],
    "short_pages_at_slow_store": ["ShortPages", "DispatcherStandsStill"],
    "short_pages_beside_backlogs": [],  # The whole pages of the other queues hide them.
    "pages_read_twice": ["ReadsWasted"],
    "store_down": ["ReadsFail", "QueueStandsStill"],
    "damaged_message": ["ReadsFail", "QueueStandsStill"],
    "failed_query_returns_empty_page": ["MessagesMissing", "ReadsFail"],
    "empty_pages_for_a_poller": ["MessagesMissing", "ReadsFail"],
    "consumer_leaves_stopped_queue": ["MessagesMissing"],
    "missing_messages_are_skipped": ["MessagesMissing", "ReadsFail"],
    "all_reads_hang": ["QueueStandsStill"],
    "hung_reads_block_the_line": ["QueueStandsStill"],
    "one_read_hangs": ["QueueStandsStill"],
    "reads_of_one_queue_time_out": ["QueueStandsStill"],
    "read_hangs_between_polls_and_writes": ["QueueStandsStill"],
    "each_rare_retry_fails": ["QueueStandsStill"],
    "lost_commit": ["QueueStandsStill"],
    "lost_commit_beside_long_polls": ["QueueStandsStill"],
    "lost_commit_without_consumers": ["QueueStandsStill"],
    "writes_fail_behind_backlogs": ["QueueStandsStill"],
    "batch_above_own_limit": ["QueueWaitsForMemory", "ConsumerStalled"],
    "full_and_producer_waits": ["MemoryStaysFull", "ProducerWaitsLong"],
    "full_and_producer_times_out": ["MemoryStaysFull"],
    "full_and_producer_tries": ["MemoryStaysFull"],
    "full_and_producer_pauses": ["MemoryStaysFull"],
    "dispatcher_hangs": ["DispatcherStandsStill"],
    "dispatcher_crawls": ["DispatcherStandsStill"],
    "short_pages_at_own_limits": ["ShortPages"],
    "short_pages_beside_offline_subscribers": ["ShortPages"],
    "short_pages_of_offline_subscribers": ["ShortPages"],
    "one_read_per_live_message": ["ShortPages"],
    "live_messages_at_full_broker": ["ShortPages"],
    "hard_limit_with_nothing_in_flight": ["QueueWaitsForMemory", "ProducerWaitsLong"],
    "poller_always_finds_memory_short": ["QueueWaitsForMemory"],
    "writes_hang": ["MemoryStaysFull", "ProducerWaitsLong"],
    "writes_hang_and_producer_tries": ["MemoryStaysFull"],
    "credit_withdrawn_with_messages_in_flight": ["ConsumerStalled"],
    "credit_withdrawn_at_own_limit": ["ConsumerStalled"],
    "consumer_hangs": ["ConsumerStalled"],
    "consumer_hangs_with_released_bodies": ["ConsumerStalled"],
    "consumer_hangs_beside_put_backs": ["ConsumerStalled"],
    "consumer_hangs_while_messages_expire": ["ConsumerStalled"],
    "rejects_everything": ["ConsumerStalled"],
    "throws_in_callback": ["ConsumerStalled"],
    "rejects_with_backoff": ["ConsumerStalled"],
    "several_queues_reject": ["ConsumerStalled"],
    "hangs_again_after_reconnecting": ["ConsumerStalled"],
    "crash_loop": ["ConsumerStalled"],
    "hung_consumer_recovers": ["ConsumerStalled"],
    "hung_consumer_is_disconnected": ["ConsumerStalled"],
    "rejecting_consumer_leaves": ["ConsumerStalled"],
    "dedup_long_write_outage": ["WriteStaysPending"],
    "dedup_write_is_never_reported": ["WriteStaysPending"],
    "dedup_refuses_at_cap": ["DeduplicatorFull"],
    "dedup_pauses_at_cap": ["DeduplicatorFull"],
    "dedup_burst_between_scrapes": ["DeduplicatorFull"],
    "dedup_lacks_memory": ["IdsForgottenEarly"],
    "long_write_outage": ["IdStaysLive"],
    "one_id_leaks": ["IdStaysLive"],
    "bytes_released_twice": ["BytesReleasedTwice"],
    "bytes_released_twice_between_bursts": ["BytesReleasedTwice"],
}
# In these incidents, ConsumerStalled must have resolved by minute 12. In all others, it must fire without a gap from then on.
RESOLVED = {"hung_consumer_recovers", "hung_consumer_is_disconnected", "rejecting_consumer_leaves"}
# For each broker that raises ShortPages, the cause that the troubleshooting page tells an operator to start with.
MAIN_CAUSES = {
    "large_messages": "full_page",
    "rare_polls": "end_of_backlog",
    "short_pages": "memory",
    "short_pages_at_slow_store": "queue_limit",
    "short_pages_at_own_limits": "queue_limit",
    "short_pages_beside_offline_subscribers": "queue_limit",
    "short_pages_of_offline_subscribers": "memory",
    "one_read_per_live_message": "end_of_backlog",
    "live_messages_at_full_broker": "not_cached",
}
[CAUSE_QUERY] = re.findall(r"```promql\n(.*)\n```", (Path(__file__).resolve().parents[3] / "docs/troubleshooting.md").read_text())
FIRED = 'count_over_time(ALERTS{alertstate="firing"%s}[1h])'


def read_series(scrapes: Path, metrics: set[str]) -> dict[str, dict[str, list[str]]]:
    """Returns the values of these metrics for each broker. As in Prometheus, a series is stale in a scrape that lacks it."""
    brokers: dict[str, dict[str, list[str]]] = defaultdict(dict)
    scrape = 0
    for line in scrapes.read_text().splitlines():
        series, value = line.rsplit(" ", 1)
        if series == "scrape":
            scrape = int(value)
        elif series.partition("{")[0] in metrics and (broker := re.search(r'\{(?:group|tracker|dedup|history)="(\w+)', series)):
            brokers[broker[1]].setdefault(series, ["stale"] * SCRAPES)[scrape] = value
    return brokers


def expect_alerts(matchers: str, names: list[str]) -> dict[str, object]:
    samples = [{"labels": f'{{alertname="Queuecore{name}"}}', "value": 1} for name in names]
    return {"expr": f"group by (alertname) ({FIRED % matchers})", "eval_time": "20m", "exp_samples": samples}


def test_of(broker: str, series: dict[str, list[str]]) -> dict[str, object]:
    alerts = (HEALTHY | INCIDENTS)[broker]
    naming_a_queue = [name for name in alerts if name.startswith(("Queue", "Consumer", "MessagesMissing"))]
    checks = [expect_alerts("", alerts), expect_alerts(', queue="victim"', naming_a_queue)]
    if "ConsumerStalled" in alerts:
        evaluations = 'sum by (queue) (count_over_time(ALERTS{alertname="QueuecoreConsumerStalled"}[7m59s]))'
        samples = [] if broker in RESOLVED else [{"labels": '{queue="victim"}', "value": 32}]
        checks.append({"expr": evaluations, "eval_time": "20m", "exp_samples": samples})
    # Only a queue that is still stopped has a series.
    is_stopped = "MessagesMissing" in alerts and broker != "missing_messages_are_skipped"
    samples = [{"labels": '{queue="victim"}', "value": 100}] if is_stopped else []
    checks.append({"expr": "sum by (queue) (queuecore_queue_missing_messages)", "eval_time": "20m", "exp_samples": samples})
    if "ShortPages" in alerts:
        samples = [{"labels": f'{{cause="{MAIN_CAUSES[broker]}"}}', "value": 1}]
        unhealthy = f'{CAUSE_QUERY} > 0 unless on (cause) {{cause=~"full_page|end_of_backlog"}}'
        first = f"topk(1, {unhealthy}) or on () topk(1, {CAUSE_QUERY})"
        checks.append({"expr": f"group by (cause) ({first})", "eval_time": "20m", "exp_samples": samples})
    if broker in HEALTHY:
        checks.append(expect_alerts(', severity!="warning"', []))
    inputs = [{"series": name, "values": " ".join(values)} for name, values in series.items()]
    return {"interval": "15s", "input_series": inputs, "promql_expr_test": checks}


def main() -> int:
    rules, scrapes = Path(sys.argv[1]).resolve(), Path(sys.argv[2])
    brokers = read_series(scrapes, set(re.findall(r"queuecore_\w+", rules.read_text() + CAUSE_QUERY)))
    if unknown := brokers.keys() ^ (HEALTHY | INCIDENTS).keys():
        sys.exit(f"These brokers are not both simulated and judged: {unknown}")

    def fails(broker: str, series: dict[str, list[str]]) -> bool:
        file = scrapes.with_name(f"{broker}.json")
        file.write_text(json.dumps({"rule_files": [str(rules)], "evaluation_interval": "15s", "tests": [test_of(broker, series)]}))
        result = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True)
        if result.returncode != 0:
            print(f"FAILED: {broker}\n{result.stdout}{result.stderr}")
        return result.returncode != 0

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        has_failed = any(list(pool.map(fails, brokers.keys(), brokers.values())))
    if not has_failed:
        print(f"{sum(map(bool, INCIDENTS.values()))} of {len(INCIDENTS)} incidents raise an alert")
        print(f"{sum(map(bool, HEALTHY.values()))} of {len(HEALTHY)} healthy loads get a warning, and none a critical alert")
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
