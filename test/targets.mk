# Test targets.  Each one builds what it needs and calls pytest (doc/internals/contributing.md).
#
# V=1 shows the tests and their output, ONLY=TEXT selects by name, TIERS=long replaces the tiers, and SEED=N changes random
# choices.  Tests read other variables, such as ROUNDS, from the environment.

CORES := $(shell nproc)
# $(call build,ARGUMENTS) runs make on all cores.
build = $(MAKE) -s --no-print-directory $(if $(findstring jobserver,$(MAKEFLAGS)),,-j$(CORES)) $(1)
# The tests run in build/venv, with the Python of .python-version.  A plain Debian lacks that, and uses its own packages.
VENV_PYTHON := python$(file <.python-version)
PYTHON = PATH="$(CURDIR)/build/venv/bin:$$PATH" $$([ -e build/venv/installed ] && echo python3 || echo /usr/bin/python3)
PYTEST = MAKEFLAGS= $(PYTHON) -m pytest --build=$(BUILD) $(if $(V),-v -rfEsP,-q) $(if $(ONLY),-k '$(ONLY)')

quick-programs: all unit-programs
server-programs: all inject-build $(addprefix $(BUILD)/,rusd_probe resolve_probe restore_with storage_call test/unit/test_shellcommand test/cluster/tls_pem) \
	$(LAST_PROGRAMS) $(if $(SANITIZE),,$(BUILD)/static.tar)
sim-programs: $(SIM_PROGRAMS)
test-programs: server-programs unit-programs fuzz-programs sim-programs $(if $(SANITIZE),,lint-programs bench-programs)
large-programs: all $(BUILD)/test/bench/load
.PHONY: quick-programs server-programs sim-programs test-programs large-programs

# Only the first run needs the network, and the first after a change of these files.
venv:
	@if $(VENV_PYTHON) -c '' 2>/dev/null && ! cat .python-version test/requirements.txt | cmp -s - build/venv/installed; then \
		$(VENV_PYTHON) -m venv --clear build/venv && \
		build/venv/bin/pip install --quiet --disable-pip-version-check -r test/requirements.txt && \
		cat .python-version test/requirements.txt >build/venv/installed; fi
.PHONY: venv

# $(call suite,TARGET,WHAT TO BUILD,PYTEST ARGUMENTS)
define suite_rule
$(1): venv
	+@$$(call build,$(strip $(2)))
	@$$(PYTEST) $(strip $(3)) $$(TIERS:%=--tiers=%)
.PHONY: $(1)
endef
suite = $(eval $(call suite_rule,$(strip $(1)),$(2),$(3)))
# The same in the build with assertions and injection points.
CHECKED_BUILD := $(BUILD)$(if $(INJECT),,-inject)
checked_suite = $(call suite,$(1),INJECT=1 $(2),--build=$(CHECKED_BUILD) $(3))
sanitized = ASAN_OPTIONS=detect_leaks=1:$$ASAN_OPTIONS $(MAKE) --no-print-directory ASAN=1 INJECT=1 $(1)
# $(call in_turn,ARGUMENTS OF MAKE ...) continues after a failure.
in_turn = status=0; for arguments in $(1); do echo "==== make $$arguments"; $(MAKE) --no-print-directory $$arguments || status=1; done; exit $$status
MANUAL := --tiers=manual
LONG := --tiers=long

# ---- the gate: what CI runs for every commit ----
$(call suite,         check,        quick-programs,  --tiers=quick)
$(call checked_suite, check-smoke,  test-programs,   --tiers=smoke)
# Tests without timers get the CPU time that the others leave while they wait.
BATCH := test/lint test/sim test/fuzz
REST = $(PYTEST) --build=$(CHECKED_BUILD) --tiers=smoke,slow
check-rest: venv
	+@$(call build,INJECT=1 test-programs)
	@$(REST) --background --timeout=3600 -o cache_dir=build/pytest/batch $(BATCH) >$(CHECKED_BUILD)/batch.log 2>&1 & \
		trap "kill -INT $$!" INT TERM; \
		$(REST) $(BATCH:%=--ignore=%); status=$$?; wait $$! || status=1; \
		echo '---- $(BATCH)'; cat $(CHECKED_BUILD)/batch.log; exit $$status
QUICK_AND_CORPORA := --tiers=quick,smoke -m 'quick or corpus'
$(call suite, quick-and-corpora, quick-programs fuzz-programs, $$(QUICK_AND_CORPORA))
sanitized-programs:
	+@$(call build,ASAN=1 INJECT=1 quick-programs fuzz-programs)
check-sanitized:
	+@$(call sanitized,quick-and-corpora)
check-world:
	+@$(call in_turn,check check-rest check-sanitized)
.PHONY: check-rest sanitized-programs check-sanitized check-world

# ---- parts of it ----
# What the tests in a directory of test/ need, if not server-programs.
NEEDS_unit := unit-programs
NEEDS_sim := sim-programs
NEEDS_fuzz := fuzz-programs
NEEDS_lint := lint-programs
NEEDS_mutations := mutation-programs
TESTS ?= $(error name the tests, as in "make check-only TESTS=test/cluster/chaos.py")
$(call checked_suite, check-only, $$(foreach path,$$(TESTS),$$(or $$(NEEDS_$$(word 2,$$(subst /, ,$$(path)))),server-programs)), $$(TESTS:%='%'))
$(call suite, lint,            lint-programs,          test/lint)
$(call suite, check-unit,      unit-programs,          $$(if $$(filter file,$$(origin UNIT)),test/unit,$$(UNIT:%='test/unit/units.py::test_unit[%]')))
$(call suite, check-regress,   all,                    test/regress $$(if $$(REGRESS),-k '$$(subst $$() , or ,$$(REGRESS))'))
$(call suite, check-released,  all,                    test/released)
$(call suite, check-upgrade,   all $(LAST_PROGRAMS),   $(patsubst %,test/cluster/%.py,upgrade mixed skipping archive_levels))

# ---- before a release, and after a change that touches them ----
PARTS ?= mutations follower fresh-seeds compat clients matrix pooled tsan clang libraries fuzz asan long-seeds long
check-extended:
	+@$(call in_turn,$(PARTS:%=check-%))

MUTATIONS := test/mutations test/operator/sensitivity.py test/cluster/withdrawal.py::test_mutation
GENERATORS := test/sim/simulate.py test/unit/responses.py test/operator/seeds.py
$(call suite,         check-mutations,   all mutation-programs,  $(LONG) $(MUTATIONS))
$(call checked_suite, check-follower,    all,                    $(LONG) test/conformance/follower.py)
$(call suite,         check-compat,      all $(LAST_PROGRAMS),   $(LONG) test/released/behaviour.py)
$(call checked_suite, check-long-seeds,  test-programs,          $(LONG) $(GENERATORS))
$(call checked_suite, check-long,        test-programs,          $(LONG) $(addprefix --deselect=,$(MUTATIONS) $(GENERATORS) test/conformance/follower.py test/released/behaviour.py))

# The gate's random tests, with other seeds.
$(call checked_suite, seeded, test-programs, -m seeded)
check-fresh-seeds:
	+@seed=$${SEED:-$$(shuf -i 1000000-999999999 -n 1)} && echo "to repeat this run, set SEED=$$seed" && \
		SEED=$$seed FIRST=$$seed $(MAKE) --no-print-directory seeded

$(call suite, all-tiers, test-programs, )
check-asan:
	+@$(call sanitized,all-tiers)
# The runtime may be unable to map its shadow memory if vm.mmap_rnd_bits exceeds 28.  Containers may forbid setarch.
check-tsan:
	+@$$(setarch -R true 2>/dev/null && echo setarch -R) $(MAKE) --no-print-directory TSAN=1 check-unit UNIT='$(TSAN_UNITS)'
$(call suite, check-libfuzzer, libfuzzer-programs, $(MANUAL) $$(FUZZ_ONLY:%='test/fuzz/corpora.py::test_libfuzzer[%]'))
check-pooled: export RUSD_MAX_DEDICATED_BACKENDS := 0
$(call checked_suite, check-pooled, all, -m pooled)
check-clang:
	+@$(call in_turn,'CC=$(CLANG) check-unit' 'CC=$(CLANG) check-regress' compilers-agree)
$(call suite, compilers-agree, simulators, $(MANUAL) test/sim/simulate.py::test_compilers_agree)
simulators:
	+@$(foreach cc,gcc $(CLANG),$(MAKE) --no-print-directory CC=$(cc) build/$(cc)/test/sim/simulator &&) true
.PHONY: check-extended check-fresh-seeds check-asan check-tsan check-clang simulators

# ---- by hand: they need the network, etcd, much time, or a machine of their own ----
$(call suite, check-clients,          all client-programs,  $(MANUAL) -m clients)
$(call checked_suite, check-matrix,   all matrix-programs,  $(MANUAL) test/clients/matrix -n$(CORES))
$(call suite, check-control-plane,    all,                  $(MANUAL) test/clients/kubernetes.py test/clients/informer.py test/clients/relisting.py test/clients/bystanders.py::test_api_server -n0)
$(call suite, check-telemetry,        all,                  $(MANUAL) test/clients/telemetry.py -n0)
$(call suite, check-kubernetes,       $(BUILD)/static.tar $(LAST_PROGRAMS),  $(MANUAL) test/kubernetes/kubelet.py -n0 -v)
$(call suite, check-large-data,       large-programs,       $(MANUAL) test/cluster/large_data.py -n0 -s)
$(call suite, check-storm,            large-programs,       $(MANUAL) test/cluster/storm.py -n0 -s)
$(call suite, check-fresh,            FORCE,                $(MANUAL) test/packages/machines.py::test_fresh)
$(call suite, check-packages,         FORCE,                $(MANUAL) test/packages/machines.py::test_packages)
$(call suite, check-release,          release,              $(MANUAL) test/packages/release.py -n0 -v)
$(call suite, check-old-kernel,       all,                  $(MANUAL) test/packages/machines.py::test_old_kernel)
$(call suite, check-vm,               FORCE,                $(MANUAL) test/packages/machines.py::test_vm -n0)
check-large-data-long:
	+@$(MAKE) --no-print-directory check-large-data DATA=20GiB GROUP=1GiB SECONDS=600
# SERVER names another rusd than this build's.
compare-load: venv $(if $(SERVER),,$(BUILD)/rusd)
	@$(PYTHON) test/bench/compare_load.py --server $(or $(SERVER),$(BUILD)/rusd) $(if $(SEEDS),--seeds $(SEEDS)) $(if $(FIRST),--first $(FIRST)) $(COMPARE)
.PHONY: check-large-data-long compare-load
