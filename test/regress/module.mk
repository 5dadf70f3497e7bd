# Scripts through rusdctl with expected output (README here).

REGRESS ?=
check-regress: $(BUILD)/rusd $(BUILD)/rusdctl $(BUILD)/rusd_witness
	@test/run-tap $(if $(V),-v) "test/regress/regress.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl $(REGRESS)" \
		"test/regress/watch.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/regress/lock.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/regress/users.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/regress/between.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/regress/snapshots.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/regress/usage.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/regress/activity.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/regress/report.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/regress/shell.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/regress/flags.py --server $(BUILD)/rusd" "test/regress/habits.py --server $(BUILD)/rusd" \
		"test/regress/manual.py --ctl $(BUILD)/rusdctl" "test/regress/witness_server.py --witness $(BUILD)/rusd_witness"
.PHONY: check-regress
