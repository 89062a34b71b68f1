# The Makefile includes this file, so paths start at the repository's root.

.PHONY: test-java check-activemq

##@ The Java tracker and the ActiveMQ agent
test-java: ## Test both on the default JDK; at full scale, also slow scenarios, virtual threads and the oldest JDK (or JDK)
	@scripts/install-deps.sh java
	@$(call by_scale,true,java/test-virtual-threads.sh && java/test-oldest-jdk.sh)
	@scripts/build-java.sh verify $(call by_scale,,-Pslow)

check-activemq: ## Test both paging modes: ActiveMQ's own tests, other versions, stock brokers, random runs
	@java/check-activemq/run.sh
