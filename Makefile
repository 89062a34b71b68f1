# `make` lists the targets. Everything is built in target/.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.NOTPARALLEL:
MAKEFLAGS += --no-print-directory

target := $(abspath $(or $(CARGO_TARGET_DIR),target))
export CARGO_TARGET_DIR := $(target)
jobs := -j $(shell nproc)
cmake_flags := -DCMAKE_BUILD_TYPE=Release -DCMAKE_RULE_MESSAGES=OFF -DCMAKE_TARGET_MESSAGES=OFF -Dqueuecore_DIR=$(CURDIR)/cmake -DQUEUECORE_TARGET_DIR=$(target)
with_timeout := $(CURDIR)/scripts/with-timeout.sh
# Cargo has no timeout of its own, so it starts each test program through that script.
cargo_test := test --locked --quiet --config 'target."cfg(all())".runner=["$(with_timeout)"]'
# For tests that run far longer than they compile.
optimized := CARGO_PROFILE_TEST_OPT_LEVEL=2 CARGO_PROFILE_TEST_LTO=false CARGO_INCREMENTAL=0
has_nightly = $(shell rustup run nightly rustc --version >/dev/null 2>&1 && echo yes)

# $(call cmake,SOURCE FOLDER,BUILD FOLDER,MORE FLAGS): configures and builds C++ programs against the library.
define cmake
mkdir -p $(target)/$(2)
cmake -S $(1) -B $(target)/$(2) $(cmake_flags) $(3) >$(target)/$(2).log || { cat $(target)/$(2).log; exit 1; }
cmake --build $(target)/$(2) $(jobs) -- --quiet
endef

##@ Start here
.PHONY: demo test test-slow
demo: build-demo ## Replay the three incidents; writes target/demo/index.html. ARGS=--help shows how to vary them
	@$(target)/demo-build/queuecore-demo $(target)/demo $(ARGS)

test: ## Run the quick tests: Rust, C and C++
	@scripts/install-deps.sh python cpp
	@scripts/run_suites.py test-crate + test-cpp

# The suites before and after the + run in parallel. Those that write to java/*/target or target/debug belong in the first lane.
test-slow: ## Run the other tests of CI
	@scripts/install-deps.sh python cpp demo java bench valgrind compat install
	@$(MAKE) build
	@LIBRARY_BUILT_IN=$(target) scripts/run_suites.py \
		test-java-default test-java-newest test-docs test-compat test-rust-examples test-trace test-loom-sample test-summary + \
		test-demo test-monitoring test-sanitizers $(if $(has_nightly),test-asan,skip-asan) test-install-sample test-group-sample test-loads-sample

##@ Build
.PHONY: build build-demo header install clean deps
build: ## Build the shared and the static library: target/release/libqueuecore.{so,a}
# Each build replaces the static library, so suites that run in parallel must not repeat it.
ifneq ($(LIBRARY_BUILT_IN),$(target))
	@scripts/install-deps.sh
	@cargo build --release --locked --quiet
	@scripts/hide-symbols.sh $(target)/release/libqueuecore.a
	@scripts/link-soname.sh $(target)/release
endif

build-demo: ## Build the program of `make demo`: target/demo-build/queuecore-demo
	@scripts/install-deps.sh cpp demo
	@echo "Building the library and the demo"
	@$(MAKE) build
	@$(call cmake,cpp-example,demo-build)

header: ## Write include/queuecore.h from src/ffi
	@cargo build --features header --locked --quiet

install: ## Install what `make build` built into $(DESTDIR)$(PREFIX), /usr/local by default
	@scripts/install.sh

clean: ## Remove everything that was built, except in a build.build-dir of Cargo
	@rm -rf $(target) java/*/target

deps: ## Install the Debian packages for all targets. The targets install what they need by themselves
	@scripts/install-deps.sh python cpp demo java bench lint valgrind compat install

##@ Single test suites
.PHONY: test-portable test-platforms test-java-slow test-rust test-loom test-cpp test-trace test-group test-loads test-sanitizers test-docs test-monitoring test-demo test-java test-compat test-install
.PHONY: test-summary test-java-default test-java-newest test-crate test-rust-examples test-group-sample test-loads-sample test-loom-sample test-install-sample
test-crate: ## Rust: unit tests, random tests against simple models, field cases, documentation tests
	@cargo $(cargo_test) --features async --no-fail-fast --lib --test '*'
	@cargo $(cargo_test) --features async --doc

test-rust-examples: ## The brokers in examples/
	@cargo $(cargo_test) --features async --no-fail-fast --examples

test-rust: test-crate test-rust-examples ## Both of these

test-portable: ## The same without the calls of Linux, as on other systems
	@RUSTFLAGS="--cfg portable" CARGO_TARGET_DIR=$(target)/portable cargo $(cargo_test) --features async --tests

test-platforms: ## What Linux can check of macOS and Windows: the crate compiles, CMake stops, Java's portable library works
	@scripts/install-deps.sh cpp java
	@scripts/test-platforms.sh

test-loom: ## Models of src/usage, src/cursor, src/group and src/owning, in every order of their threads with few preemptions
	@$(optimized) RUSTFLAGS="--cfg loom" CARGO_TARGET_DIR=$(target)/loom cargo $(cargo_test) --lib loom

test-loom-sample: ## The part of it that CI runs: the first 2,000 orders of each model
	@LOOM_MAX_PERMUTATIONS=2000 LOOM_CHECKPOINT_INTERVAL=1000 $(MAKE) test-loom

test-cpp: build ## C and C++: the promises of the headers, through the shared library
	@scripts/install-deps.sh cpp
	@$(call cmake,tests,test-build)
	@ctest --test-dir $(target)/test-build --output-on-failure $(jobs)

test-trace: build ## The rules of cursors and groups: seeded brokers give the digests in tests/trace
	@scripts/install-deps.sh cpp
	@scripts/trace.sh check
	@# Again with a library that checks their invariants after each call.
	@cargo build --profile test --locked --quiet --features async
	@scripts/link-soname.sh $(target)/debug
	@LIBRARY=$(target)/debug/libqueuecore.so scripts/trace.sh check

test-group: build ## Seeded brokers with groups against bare cursors. BROKERS sets their number
	@scripts/install-deps.sh cpp python
	@scripts/test-group.sh

test-group-sample: build ## The part of it that CI runs: 200 seeds of the plain variant
	@scripts/install-deps.sh cpp python
	@BROKERS=$${BROKERS:-200} scripts/test-group.sh plain

test-loads: build ## The consumers and producers of groups against an absolute standard, in seeded loads. LOADS sets their number
	@scripts/install-deps.sh cpp python
	@scripts/test-loads.sh

test-loads-sample: build ## The part of it that CI runs: 50 seeds of most random suites, without read-ahead
	@scripts/install-deps.sh cpp python
	@LOADS=$${LOADS:-50} scripts/test-loads.sh sample

# The sanitizers of GCC 12 crash where the kernel randomises 32 bits of an address. Containers may forbid turning that off.
fixed_addresses = $(shell setarch -R true 2>/dev/null && echo setarch -R)
asan_flags := $(foreach language,C CXX,-DCMAKE_$(language)_FLAGS_RELEASE="-O1 -g1 -fsanitize=address")
# AddressSanitizer runs threads in parallel, but of the library it sees only the calls of the C library. Valgrind sees each
# access, but is slow and runs one thread at a time.
valgrind_tests := $(foreach part,history usage cursor group,$(part)_test_c $(part)_test_cpp)
test-sanitizers: test-cpp ## C and C++ programs with AddressSanitizer, Valgrind and ThreadSanitizer, on the ordinary library
	@scripts/install-deps.sh valgrind
	@$(call cmake,tests,asan-hosts,$(asan_flags))
	@$(fixed_addresses) ctest --test-dir $(target)/asan-hosts --output-on-failure $(jobs)
	@for test in $(valgrind_tests); do echo "Valgrind: $$test"; \
		$(with_timeout) valgrind --quiet --error-exitcode=1 --fair-sched=yes $(target)/test-build/$$test; done
	@$(call cmake,tests/tsan,tsan-hosts)
	@$(fixed_addresses) ctest --test-dir $(target)/tsan-hosts --output-on-failure --no-tests=error $(jobs)

test-docs: build ## Build and run the programs in docs/, and compare them with the pages
	@scripts/install-deps.sh cpp java
	@scripts/build-java.sh package -DskipTests --projects queuecore
	@scripts/test-docs.sh

test-monitoring: build ## The exporter's text and the alert rules for simulated brokers, with promtool
	@scripts/install-deps.sh cpp python
	@scripts/test-monitoring.sh

test-demo: build-demo ## The demo's options and results, and the README's figures
	@scripts/install-deps.sh python
	@$(with_timeout) python3 tests/demo/test_demo.py $(target)/demo-build/queuecore-demo

test-summary: ## The build scripts: the table of results, timeouts, the ABI comparison, and the question before installing
	@scripts/install-deps.sh python
	@$(with_timeout) python3 -B -m unittest discover --start-directory tests/scripts

test-java-default: ## Java on the default JDK: the tracker, and ActiveMQ brokers with the agent
	@scripts/install-deps.sh java
	@scripts/build-java.sh verify

test-java-newest: ## Java's tracker on the newest installed JDK, with virtual threads. JDK names another
	@scripts/install-deps.sh java
	@scripts/test-newest-java.sh

test-java: test-java-default test-java-newest ## Both of these

test-java-slow: ## The same with the slow scenarios
	@scripts/install-deps.sh java
	@scripts/build-java.sh verify -Pslow
	@scripts/test-newest-java.sh

test-compat: build ## The programs of earlier releases, with today's libraries and sources. RELEASES=all: every check for every release
	@scripts/install-deps.sh cpp java bench compat
	@scripts/build-java.sh
	@scripts/test-compat.sh

test-install: build ## Install from the sources with the lines of docs/packages.md
	@scripts/install-deps.sh cpp demo install
	@scripts/test-install.sh

test-install-sample: build ## The part of it that CI runs: `make install`, and the README's lines
	@scripts/install-deps.sh cpp install
	@scripts/test-install.sh --installed-only

##@ Long test runs
.PHONY: test-all test-loom-long test-mutants test-random test-tsan test-asan test-miri fuzz check-activemq test-wine nightly skip-asan
host = $(shell rustc -vV | sed -n 's/^host: //p')
test-asan: export RUSTFLAGS := -Zsanitizer=address
test-asan: export CARGO_PROFILE_RELEASE_OPT_LEVEL := 1
asan = --release --target $(host) --target-dir $(target)/asan
fuzz_flags := --cfg fuzzing -Zsanitizer=address -Cpasses=sancov-module \
	$(addprefix -Cllvm-args=-sanitizer-coverage-,level=4 inline-8bit-counters pc-table trace-compares)

test-all: export RELEASES := all
test-all: export LINT := all
test-all: nightly lint test test-slow test-group test-loads test-loom test-portable test-platforms test-java-slow test-install
test-all: test-loom-long test-mutants test-random test-tsan test-miri fuzz check-activemq ## The linters and every test in full, except test-wine and test-dist: several hours on 2 cores

test-loom-long: ## The same models with two preemptions: the first 100,000 orders of each
	@LOOM_MAX_PREEMPTIONS=2 LOOM_MAX_PERMUTATIONS=100000 $(MAKE) test-loom

test-mutants: test-trace ## The digests and the Rust tests notice each of 30 small faults in the group's code, and the loads each missing rule for producers or read-ahead
	@scripts/install-deps.sh python
	@tests/mutants/run.py

test-random: ## A billion random operations, compared with simple models
	@ROUNDS=130 $(optimized) cargo $(cargo_test) --lib --test history --test cursor

test-tsan: nightly ## ThreadSanitizer: usage
	@RUSTFLAGS=-Zsanitizer=thread cargo +nightly $(cargo_test) -Zbuild-std --target $(host) \
		--target-dir $(target)/tsan --lib --test usage -- usage:: field_cases::

test-asan: nightly ## AddressSanitizer and leaks: history, cursor, the owning group, and the C and C++ tests
	@scripts/install-deps.sh cpp
	@cargo +nightly build --locked --quiet $(asan)
	@scripts/link-soname.sh $(target)/asan/$(host)/release
	@# The skipped test measures the memory of the process.
	@$(fixed_addresses) cargo +nightly $(cargo_test) $(asan) \
		--test history --test history_field_cases --test cursor --test owning -- --skip drained_memory_goes_back
	@# This relinks the programs of test-sanitizers, if it has compiled them already.
	@$(call cmake,tests,asan-hosts,$(asan_flags) -DQUEUECORE_TARGET_DIR=$(target)/asan/$(host))
	@$(fixed_addresses) ctest --test-dir $(target)/asan-hosts --output-on-failure --stop-on-failure $(jobs)

skip-asan:
	@echo "SKIPPED: test-asan, which requires a nightly toolchain: rustup toolchain install nightly"

test-miri: nightly ## Miri: unsafe Rust in memory, history, usage and the owning group, with short random runs
	@scripts/test-miri.sh

fuzz: nightly ## History and cursor with operations from a fuzzer: FUZZ_SECONDS each, 60 by default
	@RUSTFLAGS="$(fuzz_flags)" cargo +nightly build --locked --quiet --manifest-path fuzz/Cargo.toml \
		--target $(host) --target-dir $(target)/fuzz
	@cd $(target)/fuzz && for part in history cursor; do mkdir -p corpus/$$part; \
		$(host)/debug/$$part -max_total_time=$(or $(FUZZ_SECONDS),60) corpus/$$part >$$part.log 2>&1 || \
			{ cat $$part.log; exit 1; }; \
		echo "$$part: $$(tail -n 1 $$part.log)"; done

check-activemq: ## Both modes of paging: ActiveMQ's own tests, other versions, unchanged brokers, and long random runs
	@scripts/install-deps.sh java
	@scripts/check-activemq.sh

test-wine: dist ## Java's tracker for Windows, under Wine. Needs micromamba or WINDOWS_JDK
	@scripts/test-wine.sh

nightly:
	@[[ -n "$(has_nightly)" ]] || { echo "A nightly Rust is missing: rustup toolchain install nightly --component rust-src"; exit 1; }

##@ Benchmarks: results go to target/bench
.PHONY: bench bench-history bench-usage bench-cursor bench-owning bench-read-pool bench-fan-out bench-blazingmq bench-java
bench: bench-history bench-usage bench-cursor bench-owning bench-read-pool bench-fan-out bench-blazingmq ## All of these except Java, 17 minutes

bench-history: build bench-deps ## Against BlazingMQ's map, std, boost and hashbrown
	@benches/history/run.sh

bench-usage: build bench-deps ## Against an atomic number and a lock; the limit, waiters, single calls. THREADS=1,8,32,64 sets the threads
	@$(call cmake,benches/usage,bench-build/usage)
	@cd $(target)/bench-build/usage && { ./per-message && ./many-cpus && ./two-threads 717 && ./two-threads 7170 && ./two-threads --placement && \
		printf '\nWithout rseq:' && GLIBC_TUNABLES=glibc.pthread.rseq=0 ./two-threads 717 && ./waiters && echo; } | \
		tee $(target)/bench/usage.txt
	@cargo bench --locked --quiet --bench usage
	@cargo bench --locked --quiet --bench semaphore --features async
	@cargo bench --locked --quiet --package queuecore-usage-calls

bench-cursor: build bench-deps ## Whole pages against one message at a time, and against the report's fix at a full broker; read-ahead; the search for stalls
	@$(call cmake,benches/cursor,bench-build/cursor)
	@$(target)/bench-build/cursor/bench-cursor $(target)/bench/cursor.json
	@$(call cmake,benches/monitoring,bench-build/monitoring)
	@$(target)/bench-build/monitoring/bench-stall-watch | tee $(target)/bench/stall-watch.txt

bench-owning: build bench-deps ## The owning group against a host that frees its bodies by hand, in C++ and Rust; a shared group on two threads
	@scripts/install-deps.sh python valgrind
	@$(call cmake,benches/owning,bench-build/owning)
	@cargo build --release --locked --quiet --example owning_hosts
	@benches/owning/run.py $(target)/bench-build/owning/owning-hosts $(target)/release/examples/owning_hosts \
		$(target)/bench-build/owning/owning-threads | tee $(target)/bench/owning.txt

bench-read-pool: build bench-deps ## The read pool's throughput after a restart with many backlogs, and after outages of the store
	@$(call cmake,benches/owning,bench-build/owning)
	@$(target)/bench-build/owning/read-pool | tee $(target)/bench/read-pool.txt

bench-fan-out: build bench-deps ## The recipe for fan-out against whole bodies, and against a pager by hand
	@$(call cmake,benches/fan_out,bench-build/fan-out)
	@$(target)/bench-build/fan-out/bench-fan-out | tee $(target)/bench/fan-out.txt

bench-blazingmq: build bench-deps ## The drop-in for BlazingMQ against our reimplementation of the original
	@$(call cmake,benches/blazingmq,bench-build/blazingmq)
	@$(target)/bench-build/blazingmq/bench-blazingmq $(target)/bench/blazingmq.json

bench-java: ## The tracker for Java, and whole ActiveMQ brokers; ROWS selects some, THREADS and JDK vary them
	@scripts/install-deps.sh java
	@scripts/bench-java.sh

.PHONY: bench-deps
bench-deps:
	@scripts/install-deps.sh cpp bench
	@mkdir -p $(target)/bench

##@ Packages
.PHONY: dist test-dist
dist: ## Write archives, Debian packages, a Conan recipe, Java artifacts and their SHA-256 sums to dist/
	@scripts/dist.sh

test-dist: ## Install each package of dist/ into an empty place, and use it there
	@scripts/test-dist.sh
	@scripts/test-dist-platforms.sh

##@ Change the code
.PHONY: lint fmt
lint: build ## Check format, clippy, API docs, shell scripts, the generated header, C, C++ and Java
	@scripts/install-deps.sh cpp demo java bench lint valgrind
	@scripts/lint.sh

fmt: ## Format the Rust code
	@cargo fmt --all

.PHONY: help
help:
	@awk 'BEGIN { FS = ":.*## " } /^##@/ { print "\n" substr($$0, 5) } /^[a-z-]+:.*## / { printf "  make %-18s %s\n", $$1, $$2 }' Makefile
