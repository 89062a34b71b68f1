# The Makefile includes this file, so paths start at the repository's root.

.PHONY: test-java-default test-java-newest test-java test-java-slow check-activemq bench-java

##@ The Java tracker and the ActiveMQ agent
test-java-default: ## Test the Java tracker and the ActiveMQ agent on the default JDK
	@scripts/install-deps.sh java
	@scripts/build-java.sh verify

test-java-newest: ## Test the Java tracker with virtual threads on the newest installed JDK (or set JDK)
	@java/test-newest-jdk.sh

test-java: test-java-default test-java-newest ## Run test-java-default and test-java-newest

test-java-slow: ## Run test-java, including the slow scenarios
	@scripts/install-deps.sh java
	@scripts/build-java.sh verify -Pslow
	@java/test-newest-jdk.sh

check-activemq: ## Test both paging modes: ActiveMQ's own tests, other versions, stock brokers, random runs
	@java/check-activemq/run.sh

bench-java: ## Measure the Java tracker and complete ActiveMQ brokers (options: ROWS, THREADS, JDK)
	@java/bench/run.sh
