# Random conversations, others each time.  Not part of make check-world: needs etcd, which is found as for make bench if ETCD does not name it.
KIND ?=
compare-etcd: SECONDS ?= 120
compare-etcd: venv $(BUILD)/rusd
	@$(PYTHON) test/conformance/compare.py --server $(BUILD)/rusd --seconds $(SECONDS) $(if $(SEED),--seed $(SEED)) $(if $(KIND),--kind $(KIND)) $(if $(filter-out etcd,$(ETCD)),--etcd $(ETCD))
.PHONY: compare-etcd
