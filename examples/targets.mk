# The examples' builds and tests. The Makefile includes this file, so paths start at the repository's root.

.PHONY: build-stomp-broker test-examples test-stomp test-monitoring test-crashes

##@ The examples
# `.ci/run` sets QUICK_STOMP_BUILD, because full optimization takes longer than the tests. `make test-all` does not set it.
lightly_optimized := $(addprefix --config profile.release.,opt-level=1 codegen-units=16 'lto="off"' 'debug="line-tables-only"')
# The broker enables other features of the library, so sharing a target directory would recompile that each time.
stomp_broker := --release --package stomp-broker --target-dir $(target)/stomp $(if $(QUICK_STOMP_BUILD),$(lightly_optimized))
build-stomp-broker: ## Build the example STOMP broker: target/stomp/release/stomp-broker
	@scripts/install-deps.sh
	@scripts/cargo-with-progress.sh build --locked $(stomp_broker)

test-examples: ## Run the programs in examples/, and their C and C++ tests
	@examples/tests/run.sh

test-stomp: build-stomp-broker ## Test the STOMP broker in examples/, also with stock clients
	@cargo $(cargo_test) $(stomp_broker)
	@examples/stomp-broker/tests/run.sh

test-monitoring: ## Check the exported metrics and the alert rules with promtool and simulated brokers
	@examples/prometheus/tests/run.sh

test-crashes: ## Test the brokers' stores with corrupt and old files, and 25 power losses; at full scale, 1,000 and 100 kills
ifeq ($(TEST_SCALE),full)
	@SEEDS=$${SEEDS:-1000} TEST_TIMEOUT=$${TEST_TIMEOUT:-7200} examples/store/tests/run.sh
	@scripts/install-deps.sh doctest
	@g++ -std=c++23 -O2 -Iinclude examples/broker/tests/crash_test.cpp tests/harness/doctest_main.cpp -L$(target)/release -lqueuecore -lsqlite3 -pthread -o $(target)/crash-test
	@KILLS=$${KILLS:-100} LD_LIBRARY_PATH=$(target)/release $(with_timeout) $(target)/crash-test
else
	@examples/store/tests/run.sh
endif
