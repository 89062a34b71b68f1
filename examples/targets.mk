# The examples' builds, tests and benchmarks. The Makefile includes this file, so paths start at the repository's root.

.PHONY: build-stomp-broker test-rust-examples test-monitoring
.PHONY: test-crashes-sample test-crashes bench-broker bench-stomp

##@ The examples (test-docs runs their other tests)
# `.ci/run` sets QUICK_STOMP_BUILD, because full optimization takes longer than the tests. `make test-all` does not set it.
lightly_optimized := $(addprefix --config profile.release.,opt-level=1 codegen-units=16 'lto="off"' 'debug="line-tables-only"')
# The broker enables other features of the library, so sharing a target directory would recompile that each time.
stomp_broker := --release --package stomp-broker --target-dir $(target)/stomp $(if $(QUICK_STOMP_BUILD),$(lightly_optimized))
build-stomp-broker: ## Build the example STOMP broker: target/stomp/release/stomp-broker
	@scripts/install-deps.sh
	@scripts/cargo-with-progress.sh build --locked $(stomp_broker)

test-rust-examples: build-stomp-broker ## Test the STOMP broker in examples/, also with stock clients
	@cargo $(cargo_test) $(stomp_broker)
	@examples/stomp-broker/tests/run.sh

test-monitoring: ## Check the exported metrics and the alert rules with promtool and simulated brokers
	@examples/prometheus/tests/run.sh

test-crashes-sample: ## Test both reference brokers' stores with 25 simulated power losses, and corrupt and old files
	@examples/store/tests/run.sh

test-crashes: build ## Simulate 1,000 power losses per reference broker (SEEDS), and kill the C++ one 100 times (KILLS)
	@SEEDS=$${SEEDS:-1000} TEST_TIMEOUT=$${TEST_TIMEOUT:-7200} $(MAKE) test-crashes-sample
	@scripts/install-deps.sh doctest
	@g++ -std=c++23 -O2 -Iinclude examples/broker/tests/crash_test.cpp tests/harness/doctest_main.cpp -L$(target)/release -lqueuecore -lsqlite3 -pthread -o $(target)/crash-test
	@KILLS=$${KILLS:-100} LD_LIBRARY_PATH=$(target)/release $(with_timeout) $(target)/crash-test

bench-broker: build bench-deps ## Measure the C++ reference broker end to end (45 minutes; options: ROUNDS, WORKLOAD)
	@$(call build_benches,bench-broker)
	@$(benches)/bench-broker "$(WORKLOAD)" | tee $(target)/bench/broker.txt

bench-stomp: ## Compare the example STOMP broker with ActiveMQ (8 minutes; options: ROUNDS, WORKLOAD)
	@examples/stomp-broker/bench/run.sh
