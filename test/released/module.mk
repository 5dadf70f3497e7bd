# What earlier versions stored and were called by (README here).

SALVAGE_STEP ?= 11
check-released: $(BUILD)/rusd $(BUILD)/rusdctl
	@test/run-tap $(if $(V),-v) "test/released/opens.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --salvage-step $(SALVAGE_STEP)"
.PHONY: check-released
