# The Makefile includes this file, so paths start at the repository's root.

.PHONY: test-java-default test-java-virtual test-java-oldest test-java test-java-slow check-activemq bench-java

##@ The Java tracker and the ActiveMQ agent
test-java-default: ## Test the Java tracker and the ActiveMQ agent on the default JDK
	@scripts/install-deps.sh java
	@scripts/build-java.sh verify

test-java-virtual: ## Test the Java tracker with virtual threads
	@java/test-virtual-threads.sh

test-java-oldest: ## Test the Java tracker on the oldest installed JDK (or set JDK)
	@java/test-oldest-jdk.sh

test-java: test-java-default test-java-virtual test-java-oldest ## Run the three suites above

test-java-slow: test-java-virtual test-java-oldest ## Run test-java, including the slow scenarios
	@scripts/install-deps.sh java
	@scripts/build-java.sh verify -Pslow

check-activemq: ## Test both paging modes: ActiveMQ's own tests, other versions, stock brokers, random runs
	@java/check-activemq/run.sh

bench-java: ## Measure the Java tracker and complete ActiveMQ brokers (options: ROWS, THREADS, JDK)
	@java/bench/run.sh
