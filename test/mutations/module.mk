# Deliberate bugs (README here).

MUTATION_UNITS = $(sort $(shell sed -n 's/^caught by unit \([^ ]*\) .*/\1/p' test/mutations/*.txt))
# A mutant shares all objects that it does not change with these.
mutation-programs: $(BUILD)/rusd $(addprefix $(BUILD)/test/,sim/simulator sim/archive_simulator sim/test_raft_core $(MUTATION_UNITS:%=unit/%))

PROGRAM := test/sim/simulator
mutant: $(BUILD)/$(PROGRAM)
	@test/lib/mutants.py $(BUILD) $(PROGRAM) '$(MUTATION)'
.PHONY: mutation-programs mutant
