# The Makefile includes this file, so paths start at the repository's root.

.PHONY: build-demo test-demo

##@ The demo
build-demo: ## Build the demo without running it: target/demo-build/queuecore-demo
	@scripts/install-deps.sh cpp demo
	@echo "Building the library and the demo"
	@$(MAKE) build
	@scripts/build-cmake.sh cpp-example demo-build

test-demo: build-demo ## Check the demo's options and results, and its figures in the manual
	@scripts/install-deps.sh python
	@$(with_timeout) python3 cpp-example/tests/test_demo.py $(target)/demo-build/queuecore-demo
