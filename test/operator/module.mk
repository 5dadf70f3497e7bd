# The operator fuzzer (README here).  OLD=PATH names the rusd of an earlier version to upgrade from.
operator_fuzz = test/operator/fuzz.py --server $(BUILD)/rusd $(if $(OLD),--old $(OLD))

check-operator: $(BUILD)/rusd $(BUILD)/rusdctl $(BUILD)/rusd_waldump
	@test/run-tap $(if $(V),-v) -t 3000 "$(operator_fuzz) --first $(FIRST) --seeds $(or $(SEEDS),6) --jobs 6"

# A failure is shrunk for up to ten minutes for each kind.
check-operator-long: $(BUILD)/rusd $(BUILD)/rusdctl $(BUILD)/rusd_waldump
	@test/run-tap $(if $(V),-v) -t $$(($(or $(SECONDS),3600) + 9000)) \
		"$(operator_fuzz) --seconds $(or $(SECONDS),3600) --jobs 6 --shrink 600"
.PHONY: check-operator check-operator-long
