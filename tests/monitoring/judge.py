#!/usr/bin/env python3
"""judge.py RULES SCRAPES: lets promtool check which alerts fire for the output of brokers.cpp, and which queues they name."""
import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

SCRAPES = 81
# The alerts of each broker, without the prefix of their names. No others may fire.
HEALTHY: dict[str, list[str]] = {
    "idle": [],
    "keeps_up": [],
    "backlogs": [],
    "background_reads": [],
    "slow_consumer_at_own_limit": [],
    "long_jobs_at_own_limits": [],
    "rare_failed_read": [],
    "consumer_pauses_during_read": [],
    "large_messages": ["ShortPages"],
    "rare_polls": ["ShortPages"],
    "large_prefetch": ["ProducerWaitsLong"],
    "throttled_producers": ["MemoryStaysFull"],
}
INCIDENTS: dict[str, list[str]] = {
    "short_pages": ["ShortPages"],
    "short_pages_at_slow_store": ["ShortPages", "DispatcherStandsStill"],
    "short_pages_beside_backlogs": [],  # The whole pages of the other queues hide them.
    "pages_read_twice": ["ReadsWasted"],
    "store_down": ["ReadsFail", "QueueStandsStill"],
    "damaged_message": ["ReadsFail", "QueueStandsStill"],
    "all_reads_hang": ["QueueStandsStill"],
    "one_read_hangs": ["QueueStandsStill"],
    "reads_of_one_queue_time_out": ["QueueStandsStill"],
    "read_hangs_between_polls_and_writes": ["QueueStandsStill"],
    "each_rare_retry_fails": ["QueueStandsStill"],
    "lost_commit": ["QueueStandsStill"],
    "lost_commit_beside_long_polls": ["QueueStandsStill"],
    "batch_above_own_limit": ["QueueWaitsForMemory"],
    "full_and_producer_waits": ["MemoryStaysFull", "ProducerWaitsLong"],
    "full_and_producer_times_out": ["MemoryStaysFull"],
    "full_and_producer_tries": ["MemoryStaysFull"],
    "full_and_producer_pauses": ["MemoryStaysFull"],
    "dispatcher_hangs": ["DispatcherStandsStill"],
    "dispatcher_crawls": ["DispatcherStandsStill"],
}
FIRED = 'count_over_time(ALERTS{alertstate="firing"%s}[1h])'


def read_series(scrapes: Path) -> dict[str, dict[str, list[str]]]:
    """Returns the values of each series of each broker. As in Prometheus, a series is stale in a scrape that lacks it."""
    brokers: dict[str, dict[str, list[str]]] = defaultdict(dict)
    scrape = 0
    for line in scrapes.read_text().splitlines():
        series, value = line.rsplit(" ", 1)
        if series == "scrape":
            scrape = int(value)
        elif broker := re.search(r'\{(?:group|tracker)="(\w+)"', series):
            brokers[broker[1]].setdefault(series, ["stale"] * SCRAPES)[scrape] = value
    return brokers


def expect_alerts(matchers: str, names: list[str]) -> dict[str, object]:
    samples = [{"labels": f'{{alertname="Queuecore{name}"}}', "value": 1} for name in names]
    return {"expr": f"group by (alertname) ({FIRED % matchers})", "eval_time": "20m", "exp_samples": samples}


def test_of(broker: str, series: dict[str, list[str]]) -> dict[str, object]:
    alerts = (HEALTHY | INCIDENTS)[broker]
    checks = [expect_alerts("", alerts), expect_alerts(', queue="victim"', [name for name in alerts if name.startswith("Queue")])]
    if broker in HEALTHY:
        checks.append(expect_alerts(', severity!="warning"', []))
    inputs = [{"series": name, "values": " ".join(values)} for name, values in series.items()]
    return {"interval": "15s", "input_series": inputs, "promql_expr_test": checks}


def main() -> int:
    rules, scrapes = Path(sys.argv[1]).resolve(), Path(sys.argv[2])
    brokers = read_series(scrapes)
    if unknown := brokers.keys() ^ (HEALTHY | INCIDENTS).keys():
        sys.exit(f"These brokers are not both simulated and judged: {unknown}")
    has_failed = False
    for broker, series in brokers.items():
        file = scrapes.with_name(f"{broker}.json")
        file.write_text(json.dumps({"rule_files": [str(rules)], "evaluation_interval": "15s", "tests": [test_of(broker, series)]}))
        result = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True)
        if result.returncode != 0:
            has_failed = True
            print(f"FAILED: {broker}\n{result.stdout}{result.stderr}")
    if not has_failed:
        print(f"{sum(map(bool, INCIDENTS.values()))} of {len(INCIDENTS)} incidents raise an alert")
        print(f"{sum(map(bool, HEALTHY.values()))} of {len(HEALTHY)} healthy loads get a warning, and none a critical alert")
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
