# The Makefile includes this file, so paths start at the repository's root.

.PHONY: bench-blazingmq

##@ The BlazingMQ headers (test-cpp runs their tests)
bench-blazingmq: build bench-deps ## Compare the BlazingMQ drop-in with our reimplementation of the original
	@$(call build_benches,bench-blazingmq)
	@$(benches)/bench-blazingmq $(target)/bench/blazingmq.json
