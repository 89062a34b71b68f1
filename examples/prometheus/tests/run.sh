#!/usr/bin/env bash
# Checks the exporter's output and the rules in alerts.yml with promtool, the validation tool of Prometheus.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/common.sh
scripts/install-deps.sh cpp python doctest
make build
work=$target/monitoring
rules=examples/prometheus/alerts.yml
mkdir -p "$work"
export PATH=$PATH:$work/usr/bin

# Extracts promtool from its package without installing it, because Debian 12's `prometheus` package starts a server.
unpack_promtool() {
    local options=(-o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache") package=promtool
    command -v apt-get >/dev/null || { echo "Please install promtool, which comes with Prometheus" >&2 && exit 1; }
    mkdir -p "$work/lists/partial" "$work/cache"
    quietly apt-get "${options[@]}" update
    [[ -n $(apt-cache "${options[@]}" show promtool 2>/dev/null) ]] || package=prometheus
    quietly env --chdir="$work" apt-get "${options[@]}" download "$package"
    dpkg-deb --fsys-tarfile "$work/${package}"_*.deb | tar -x -C "$work" ./usr/bin/promtool
    rm -r "$work"/{lists,cache,*.deb}
}
command -v promtool >/dev/null || unpack_promtool

# run SOURCE [COMPILER FLAG...]: compiles a C++ program against the library, and runs it.
run() {
    local program=$work/${1##*/}.out
    g++ -std=c++23 -Wall -Wextra -Werror -Iinclude "$@" -L"$target/release" -lqueuecore -pthread -o "$program"
    LD_LIBRARY_PATH=$target/release "$with_timeout" "$program"
}

run examples/prometheus/main.cpp >"$work/metrics.txt"
run examples/prometheus/tests/raw_history.cpp >>"$work/metrics.txt"
promtool check metrics <"$work/metrics.txt"
pass "the exporter's text is valid, and follows the conventions for names"

run examples/prometheus/tests/labels.cpp >"$work/labels.txt"
promtool check metrics <"$work/labels.txt"
pass "distinct names get distinct and valid labels"

quietly promtool check rules "$rules"
quietly promtool check config examples/prometheus/scrape.yml
grep -oP 'queuecore_\w+' "$rules" | while read -r metric; do
    grep --quiet "^# TYPE $metric " "$work/metrics.txt" ||
        { echo "$rules uses $metric, which the exporter does not print. Fix the rule or export the metric." >&2 && exit 1; }
done
pass "the scrape configuration and the rules are valid, and use only the exporter's metrics"

quietly promtool test rules examples/prometheus/tests/alerts_test.yml
pass "alerts have their texts, end with their causes, and ignore a restart"

run examples/prometheus/tests/brokers.cpp -O2 "$(doctest_main)" >"$work/scrapes.txt"
examples/prometheus/tests/judge.py "$rules" "$work/scrapes.txt"
pass "each simulated broker raises exactly its alerts"
echo "$passed passed, 0 failed"
