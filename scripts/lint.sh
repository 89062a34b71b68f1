#!/usr/bin/env bash
# Checks everything that can be checked without running it.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh

echo "format" && cargo fmt --all --check && rustfmt --edition 2024 --check fuzz/stomp.rs
echo "C and C++ format" && scripts/format-cpp.sh --check
echo "clippy" && cargo clippy --workspace --all-targets --features async --locked --quiet -- -D warnings
echo "clippy for loom" &&
    RUSTFLAGS="--cfg loom" CARGO_TARGET_DIR="$target/loom" \
        cargo clippy --lib --profile test --locked --quiet -- -D warnings
echo "API docs" && RUSTDOCFLAGS="-D warnings" cargo doc --no-deps --document-private-items --features async --locked --quiet
echo "shell scripts" && shellcheck -x scripts/{.,compat}/*.sh benches/{.,history,stomp}/*.sh .ci/run
# Debian and Ubuntu do not package actionlint.
PATH=$PATH:$target/actionlint/bin
if ! command -v actionlint >/dev/null && command -v micromamba >/dev/null; then
    quietly micromamba create --yes --prefix "$target/actionlint" --override-channels --channel conda-forge actionlint || true
fi
if command -v actionlint >/dev/null; then
    echo "workflows" && actionlint
else
    echo "SKIPPED: the workflows, since actionlint is not installed"
fi
echo "Python" && mypy --strict --no-error-summary --cache-dir "$target/lint/mypy" tests/{compat,demo,harness,loads,mutants,scripts}/*.py
mypy --strict --no-error-summary --cache-dir "$target/lint/mypy" benches/owning/run.py scripts/{count_java_tests,run_suites}.py tests/monitoring/judge.py
mypy --strict --no-error-summary --cache-dir "$target/lint/mypy" scripts/api-reference/*.py scripts/{check_docs,follow_tutorial}.py
mypy --strict --no-error-summary --cache-dir "$target/lint/mypy" examples/stomp-broker/{.,tests}/*.py \
    examples/store/*.py tests/examples/stores/*.py
echo "C header" && scripts/check-header.sh
echo "C, C++ and Java" && scripts/lint-sources.sh

echo "left-overs"
found=$(git grep -nIE '\b(TO[D]O|FIX[M]E|X[X]X)\b|(^|[^[:alnum:]._$}])/(work|home|root|Users)/|[[:alnum:]._-]+@[[:alnum:]-]+\.[[:alpha:]]{2,}' \
    -- ':!LICENSE' ':!Cargo.lock' | grep -v '@example\.invalid' || true)
if [[ -n $found ]]; then
    echo "$found"
    exit 1
fi
