# Test targets.  Each one builds what it needs and calls pytest (doc/internals/contributing.md).
#
# V=1 shows the tests and their output, ONLY=TEXT selects by name, and SEED=N repeats random choices.  Tests read
# other variables, such as ROUNDS, from the environment.

CORES := $(shell nproc)
# $(call build,ARGUMENTS) runs make on all cores.
build = $(MAKE) -s --no-print-directory $(if $(findstring jobserver,$(MAKEFLAGS)),,-j$(CORES)) $(1)
# The tests run in build/venv, with the Python of .python-version.  A plain Debian lacks that, and uses its own packages.
VENV_PYTHON := python$(file <.python-version)
PYTHON = PATH="$(CURDIR)/build/venv/bin:$$PATH" $$([ -e build/venv/installed ] && echo python3 || echo /usr/bin/python3)
PYTEST = MAKEFLAGS= $(PYTHON) -m pytest --build=$(BUILD) $(if $(V),-v -rfEsP,-q) $(if $(ONLY),-k '$(ONLY)')

quick-programs: all unit-programs
server-programs: all inject-build $(BUILD)/rusd_probe $(BUILD)/resolve_probe $(BUILD)/restore_with $(BUILD)/storage_call $(BUILD)/test/unit/test_shellcommand $(LAST_PROGRAMS) $(if $(SANITIZE),,$(BUILD)/static.tar)
test-programs: server-programs unit-programs fuzz-programs $(SIM_PROGRAMS) $(if $(SANITIZE),,lint-programs)
world-programs: test-programs $(BUILD)/test/cluster/tls_pem $(if $(SANITIZE),,inject-simulators bench-programs)
large-programs: all $(BUILD)/test/bench/load
.PHONY: quick-programs server-programs test-programs world-programs large-programs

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
	@$$(PYTEST) $(strip $(3))
.PHONY: $(1)
endef
suite = $(eval $(call suite_rule,$(strip $(1)),$(2),$(3)))
MANUAL := --tiers=manual
ALL_OFFLINE := --tiers=quick,smoke,slow,long
REST := --tiers=smoke,slow

# ---- tiers ----
$(call suite, check,        quick-programs,  --tiers=quick)
$(call suite, check-smoke,  test-programs,   --tiers=smoke)
$(call suite, check-rest,   world-programs,  $$(REST))
$(call suite, check-world,  world-programs,  )
$(call suite, check-long,   world-programs,  $$(ALL_OFFLINE))

# ---- subsystems ----
$(call suite, lint,                       lint-programs,    test/lint)
$(call suite, check-unit,                 unit-programs,    $$(if $$(filter file,$$(origin UNIT)),test/unit,$$(UNIT:%='test/unit/units.py::test_unit[%]')))
$(call suite, check-fuzz-corpus,          fuzz-programs,    test/fuzz $$(if $$(filter-out file,$$(origin FUZZ_ONLY)),-k '$$(subst $$() , or ,$$(FUZZ_ONLY))'))
$(call suite, check-regress,              all,              test/regress $$(if $$(REGRESS),-k '$$(subst $$() , or ,$$(REGRESS))'))
$(call suite, check-conformance,          all,              test/conformance/replay.py)
$(call suite, check-conformance-follower, all,              test/conformance/follower.py)
$(call suite, check-monitoring,           all,              test/monitoring)
$(call suite, check-released,             all,              test/released)
$(call suite, check-compat,               all $(LAST_PROGRAMS),  test/released/behaviour.py --tiers=long)
$(call suite, check-operator,             all $(LAST_PROGRAMS),  test/operator)
$(call suite, check-chart,                all,              test/kubernetes/chart.py)
$(call suite, check-names,                all,              test/packages/etcd_names.py test/packages/transition.py test/packages/restart.py test/packages/release_steps.py)
$(call suite, check-copied,               server-programs,  test/packages/copied.py test/packages/hardening.py test/kubernetes/chroot.py)
$(call suite, check-processes,            server-programs,  test/cluster)
$(call suite, check-upgrade,              all $(LAST_PROGRAMS),  test/cluster/upgrade.py test/cluster/skipping.py test/cluster/archive_levels.py)
$(call suite, check-mixed,                all $(LAST_PROGRAMS),  test/cluster/mixed.py)

# $(call cluster,NAME,FILES IN test/cluster)
cluster = $(call suite,check-$(strip $(1)),server-programs,$(patsubst %,test/cluster/%.py,$(2)))
$(call cluster, access,       access relay)
$(call cluster, alerts,       alerts loglines troubles conditions)
$(call cluster, auto,         auto ownership starting nearby)
$(call cluster, crash,        torture)
$(call cluster, data-repair,  data_repair)
$(call cluster, eviction,     small_cache lost_writes)
$(call cluster, histories,    checkers pasts)
$(call cluster, members,      members transfer moved locks rights withdrawal corrupt identity locktable)
$(call cluster, tls,          tls tls_library tls_files peer_secret)
$(call cluster, wal-repair,   wal_repair)
$(foreach name,backends chaos corruption fencing hostile leases salvage sync takeover watches witness,$(call cluster,$(name),$(name)))

SIMULATE := test/sim/simulate.py
SIMULATOR = $(BUILD)/test/sim/simulator
$(call suite, check-sim,            $$(SIMULATOR),    $(SIMULATE)::test_clusters)
$(call suite, check-sim-disasters,  $$(SIMULATOR),    $(SIMULATE)::test_disasters)
$(call suite, check-sim-repairs,    $$(SIMULATOR),    $(SIMULATE)::test_repairs)
$(call suite, check-sim-auto,       $$(SIMULATOR),    $(SIMULATE)::test_auto)
$(call suite, check-sim-liveness,   $$(SIMULATOR),    $(SIMULATE)::test_liveness)
$(call suite, check-sim-archive,    $(SIM_PROGRAMS),  $(SIMULATE)::test_archive)
$(call suite, check-sim-raft,       $(SIM_PROGRAMS),  $(SIMULATE) -k test_raft_core)
$(call suite, check-sim-wal,        $(SIM_PROGRAMS),  $(SIMULATE)::test_wal_crash)
$(call suite, check-scenarios,      $(SIM_PROGRAMS),  $(SIMULATE)::test_scenarios)
$(call suite, check-mutations,      mutation-programs,  --tiers=long test/mutations test/cluster/withdrawal.py::test_mutation)

# One suite with its long tier.
check-%-long:
	+@PYTEST_ADDOPTS="$(ALL_OFFLINE) $$PYTEST_ADDOPTS" $(MAKE) --no-print-directory check-$*
$(call suite, check-locks, all, test/cluster/locks.py)

# ---- by hand: they need the network, etcd, much time, or a machine of their own ----
$(call suite, check-clients,          all client-programs,  $(MANUAL) -m clients)
$(call suite, check-control-plane,    all,                  $(MANUAL) test/clients/kubernetes.py test/clients/informer.py test/clients/relisting.py test/clients/bystanders.py::test_api_server -n0)
$(call suite, check-telemetry,        all,                  $(MANUAL) test/clients/telemetry.py -n0)
$(call suite, check-kubernetes,       $(BUILD)/static.tar $(LAST_PROGRAMS),  $(MANUAL) test/kubernetes/kubelet.py -n0 -v)
$(call suite, check-large-data,       large-programs,       $(MANUAL) test/cluster/large_data.py -n0 -s)
$(call suite, check-large-restore,    all,                  --tiers=long test/cluster/archive_reading.py -n0 -s)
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
.PHONY: compare-load

# ---- other builds and modes ----
sanitized = ASAN_OPTIONS=detect_leaks=1:$$ASAN_OPTIONS $(MAKE) --no-print-directory ASAN=1 INJECT=1 $(1)
check-asan:
	+@$(call sanitized,check-world)
# The runtime may be unable to map its shadow memory if vm.mmap_rnd_bits exceeds 28.  Containers may forbid setarch.
check-tsan:
	+@$$(setarch -R true 2>/dev/null && echo setarch -R) $(MAKE) --no-print-directory TSAN=1 check-unit UNIT='$(TSAN_UNITS)'
$(call suite, check-libfuzzer, libfuzzer-programs, $(MANUAL) $$(FUZZ_ONLY:%='test/fuzz/corpora.py::test_libfuzzer[%]'))
check-pooled: export RUSD_MAX_DEDICATED_BACKENDS := 0
$(call suite, check-pooled, all inject-build, -m pooled)
$(call suite, check-sim-compilers, simulators, $(MANUAL) $(SIMULATE)::test_compilers_agree)
simulators:
	+@$(foreach cc,gcc $(CLANG),$(MAKE) --no-print-directory CC=$(cc) build/$(cc)/test/sim/simulator &&) true
.PHONY: check-asan check-tsan check-large-data-long simulators

# ---- the rotation: what CI adds to check and check-rest, in shards of similar duration ----
ASAN_SHARDS := 1 2 3 4 5 6 7 8 9 10 11 12
SHARDS := $(ASAN_SHARDS:%=asan-%) asan-units modes clang fuzz compat libraries corruption mutations
SHARD ?= $(word $(shell echo $$((0x0$$(git rev-parse --short=7 HEAD 2>/dev/null) % $(words $(SHARDS)) + 1))),$(SHARDS))

$(call suite, shard-corruption,  all,               --tiers=long test/cluster/corruption.py)
$(call suite, shard-mutations,   all mutation-programs,  --tiers=long test/mutations test/operator/sensitivity.py test/cluster/withdrawal.py::test_mutation)
# Compiling is a large part of a sanitized shard, so only one of them builds the test programs.
COMPILED_TESTS := test/unit test/sim test/fuzz
$(call suite, check-compiled,  unit-programs fuzz-programs $(SIM_PROGRAMS),  $(COMPILED_TESTS))
$(call suite, check-scripted,  server-programs $(BUILD)/test/cluster/tls_pem,  $(COMPILED_TESTS:%=--ignore=%))
$(ASAN_SHARDS:%=shard-asan-%): shard-asan-%:
	+@PYTEST_ADDOPTS="--shard=$*/$(words $(ASAN_SHARDS)) $$PYTEST_ADDOPTS" $(call sanitized,check-scripted)
shard-asan-units:
	+@$(call sanitized,check-compiled)
# $(call in_turn,ARGUMENTS OF MAKE ...) goes on after a failure.
in_turn = status=0; for arguments in $(1); do echo "==== make $$arguments"; $(MAKE) --no-print-directory $$arguments || status=1; done; exit $$status
shard-modes:
	+@$(call in_turn,check-tsan check-pooled check-clients)
shard-clang:
	+@$(call in_turn,'CC=$(CLANG) check-unit' 'CC=$(CLANG) check-regress' check-sim-compilers)
shard-fuzz: check-fuzz
shard-compat: check-compat
shard-libraries: check-libraries

check-shard:
	+@$(call in_turn,$(SHARD:%=shard-%))
check-shards:
	+@$(call in_turn,$(SHARDS:%=shard-%))
check-ci:
	+@$(call in_turn,check-rest check-shard)
.PHONY: $(SHARDS:%=shard-%) check-shard check-shards check-ci
