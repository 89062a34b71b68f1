#!/usr/bin/env bash
# Checks everything that can be checked without running it.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/common.sh

# sources PATTERN: prints the matching files that are in the working tree and not ignored, wherever they are.
sources() { git ls-files --cached --others --exclude-standard -- "$1" | grep --invert-match --line-regexp --fixed-strings "$(git ls-files --deleted)"; }

echo "format" && cargo fmt --all --check
rustfmt --edition 2024 --check fuzz/stomp.rs
echo "C and C++ format" && scripts/format-cpp.sh --check
echo "clippy" && cargo clippy --workspace --all-targets --features async --locked --quiet -- -D warnings
echo "clippy with the engine" && cargo clippy --all-targets --features 'async engine' --locked --quiet -- -D warnings
# In the workspace, the features are unified, so the build without the C API needs its own check.
echo "clippy without features" && cargo clippy --no-default-features --locked --quiet -- -D warnings
echo "clippy for loom" &&
    for features in '' engine; do
        RUSTFLAGS="--cfg loom" CARGO_TARGET_DIR="$target/loom" \
            cargo clippy --lib --profile test --features "$features" --locked --quiet -- -D warnings
    done
echo "API docs" &&
    for features in 'async engine' async; do
        RUSTDOCFLAGS="-D warnings" cargo doc --no-deps --document-private-items --features "$features" --locked --quiet
    done
echo "shell scripts" && sources '*.sh' | xargs shellcheck -x .ci/run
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
echo "Python"
python3 -m venv "$target/lint/venv"
"$target/lint/venv/bin/pip" install --quiet --disable-pip-version-check mypy==2.5.0
# Several directories have a run.py or a judge.py, so mypy checks each by itself.
for directory in $(sources '*.py' | xargs dirname | sort -u); do
    sources ":(glob)$directory/*.py" | MYPYPATH=scripts:tests/harness:examples/stomp-broker/tests \
        xargs "$target/lint/venv/bin/mypy" --strict --no-error-summary --cache-dir "$target/lint/mypy"
done
echo "C header" && scripts/check-header.sh
echo "C ABI" && scripts/check-abi.sh
echo "C, C++ and Java" && scripts/lint-sources.sh

echo "left-overs"
found=$(git grep -nIE '\b(TO[D]O|FIX[M]E|X[X]X)\b|(^|[^[:alnum:]._$}])/(work|home|root|Users)/|[[:alnum:]._-]+@[[:alnum:]-]+\.[[:alpha:]]{2,}' \
    -- ':!LICENSE' ':!Cargo.lock' | grep -v '@example\.invalid' || true)
if [[ -n $found ]]; then
    echo "$found"
    exit 1
fi
