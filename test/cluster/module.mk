# Real processes: killed, signalled, starved (README here).
# Points are compiled in by INJECT=1: targets that need them build that variant and run its server.

INJECT_SERVER := $(if $(INJECT),$(BUILD),$(BUILD)-inject)/rusd
inject-build:
	+@$(MAKE) --no-print-directory INJECT=1 $(INJECT_SERVER)
.PHONY: inject-build

# Counts of make check-world; test/all/schedule has those of the other runs.
ROUNDS ?= 50
KILLS ?= 300
SEED ?=
seed = $(if $(SEED),--seed $(SEED))

check-crash: inject-build
	@test/run-tap $(if $(V),-v) -t 3000 "test/cluster/torture.py --server $(INJECT_SERVER) --rounds $(ROUNDS) $(seed)"
check-wal-repair: inject-build
	@test/run-tap $(if $(V),-v) "test/cluster/wal_repair.py --server $(INJECT_SERVER)"
.PHONY: check-wal-repair
check-sync: inject-build
	@test/run-tap $(if $(V),-v) "test/cluster/sync.py --server $(INJECT_SERVER)"

# The corruption matrix.  CELLS=sample runs a few of its 312 cells, and CELLS=TEXT those with that name.
CELLS ?= all
check-corruption: $(BUILD)/rusd $(BUILD)/rusdctl
	@test/run-tap $(if $(V),-v) -t 7200 "test/cluster/corruption.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --cells $(CELLS)"
.PHONY: check-corruption

check-data-repair: inject-build
	@test/run-tap $(if $(V),-v) "test/cluster/data_repair.py --server $(INJECT_SERVER)"
.PHONY: check-data-repair

check-backends: $(BUILD)/rusd
	@test/run-tap $(if $(V),-v) -t 3000 "test/cluster/backends.py --server $(BUILD)/rusd --kills $(KILLS) $(seed)"

check-processes: $(BUILD)/rusd $(BUILD)/rusd_waldump $(BUILD)/rusdctl
	@test/run-tap $(if $(V),-v) "test/cluster/processes.py --server $(BUILD)/rusd" \
		"test/cluster/directories.py --server $(BUILD)/rusd" "test/cluster/disk_full.py --server $(BUILD)/rusd" \
		"test/cluster/full_cache.py --server $(BUILD)/rusd" "test/cluster/large_answer.py --server $(BUILD)/rusd" "test/cluster/lines.py --server $(BUILD)/rusd" \
		"test/cluster/backpressure.py --server $(BUILD)/rusd" \
		"test/cluster/large_requests.py --server $(BUILD)/rusd" "test/cluster/much_work.py --server $(BUILD)/rusd" \
		"test/cluster/atonce.py --server $(BUILD)/rusd" "test/cluster/connections.py --server $(BUILD)/rusd" "test/cluster/pool.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" "test/cluster/compaction.py --server $(BUILD)/rusd" \
		"test/cluster/counted.py --server $(BUILD)/rusd" "test/cluster/monitored.py --server $(BUILD)/rusd" "test/cluster/logs.py --server $(BUILD)/rusd" \
		"test/cluster/audit.py --server $(BUILD)/rusd $(seed)" "test/cluster/restoring.py --server $(BUILD)/rusd" \
		"test/cluster/unix.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" "test/cluster/unixmembers.py --server $(BUILD)/rusd" "test/cluster/membership.py --server $(BUILD)/rusd" \
		"test/cluster/mending.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" "test/cluster/learners.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/cluster/quota_recovery.py --server $(BUILD)/rusd" \
		"test/cluster/growing.py --server $(BUILD)/rusd" "test/cluster/quota.py --server $(BUILD)/rusd" "test/cluster/full.py --server $(BUILD)/rusd" "test/cluster/waldir.py --server $(BUILD)/rusd" \
		"test/cluster/operators.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" "test/cluster/operators.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --witness $(BUILD)/rusd_witness" "test/cluster/discovery.py --server $(BUILD)/rusd" "test/cluster/registry.py --server $(BUILD)/rusd" \
		"test/cluster/follow.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" "test/cluster/tutorial.py --server $(BUILD)/rusd" \
		"test/cluster/hostnames.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" "test/cluster/oneway.py --server $(BUILD)/rusd" \
		"test/cluster/rootpassword.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/cluster/archive.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl $(seed)" \
		"test/cluster/archiving.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/cluster/oldmachines.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/cluster/budgets.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" "test/cluster/busiest.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/cluster/wal_corruption.py --server $(BUILD)/rusd" \
		"test/cluster/bitrot.py --server $(BUILD)/rusd" "test/cluster/hosts.py --server $(BUILD)/rusd" \
		"test/cluster/sandbox.py --server $(BUILD)/rusd" \
		"test/cluster/setaside.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/cluster/waldump.py --server $(BUILD)/rusd --waldump $(BUILD)/rusd_waldump" \
		"test/cluster/backtraces.py $(BUILD)/rusd"

CORRUPTIONS ?= 8
check-salvage: $(BUILD)/rusd $(BUILD)/rusdctl
	@test/run-tap $(if $(V),-v) -t 3000 "test/cluster/salvage.py --server $(BUILD)/rusd --rounds $(CORRUPTIONS) $(seed)"
.PHONY: check-salvage

# More data than memory.
check-eviction: inject-build $(BUILD)/rusd $(BUILD)/rusdctl
	@test/run-tap $(if $(V),-v) "test/cluster/small_cache.py --server $(INJECT_SERVER) --ctl $(BUILD)/rusdctl $(seed)" \
		"test/cluster/lost_writes.py --server $(BUILD)/rusd"
# A node in a memory group that is much smaller than its data.  A minute or two; check-large-data-long takes about an hour, and 60 GB of disk.
DATA ?= 1GiB
GROUP ?= 128MiB
check-large-data: SECONDS ?= 20
check-large-data: $(BUILD)/rusd $(BUILD)/test/bench/load
	@test/run-tap -v -t 14400 "test/cluster/large_data.py --server $(BUILD)/rusd --load $(BUILD)/test/bench/load --data $(DATA) --group $(GROUP) --seconds $(SECONDS) $(seed)"
check-large-data-long:
	+@$(MAKE) --no-print-directory check-large-data DATA=20GiB GROUP=1GiB SECONDS=600
.PHONY: check-eviction check-large-data check-large-data-long
# Puts over a million keys for so many seconds, and then keys that come and go.  On a quiet machine no put waits longer than a second.
STORM ?= 600
check-storm: $(BUILD)/rusd $(BUILD)/test/bench/load
	@test/run-tap -v -t 7200 "test/cluster/storm.py --server $(BUILD)/rusd --load $(BUILD)/test/bench/load --seconds $(STORM)"
.PHONY: check-storm

check-alerts: inject-build $(BUILD)/rusd $(BUILD)/rusdctl
	@test/run-tap $(if $(V),-v) "test/cluster/alerts.py --server $(INJECT_SERVER)" "test/cluster/loglines.py --server $(INJECT_SERVER)" \
		"test/cluster/troubles.py --server $(INJECT_SERVER) --ctl $(BUILD)/rusdctl" "test/cluster/conditions.py --server $(BUILD)/rusd"
.PHONY: check-alerts

check-members: $(BUILD)/rusd $(BUILD)/rusdctl $(BUILD)/rusd_witness
	@test/run-tap $(if $(V),-v) -t 900 "test/cluster/members.py --server $(BUILD)/rusd" "test/cluster/transfer.py --server $(BUILD)/rusd" \
		"test/cluster/moved.py --server $(BUILD)/rusd" "test/cluster/locks.py --server $(BUILD)/rusd $(seed)" \
		"test/cluster/rights.py --server $(BUILD)/rusd $(seed)" "test/cluster/corrupt.py --server $(BUILD)/rusd" \
		"test/cluster/identity.py --server $(BUILD)/rusd" "test/cluster/locktable.py --server $(BUILD)/rusd"
check-locks-long: $(BUILD)/rusd
	@test/run-tap $(if $(V),-v) -t 1800 "test/cluster/locks.py --server $(BUILD)/rusd --seconds 300 $(seed)"
.PHONY: check-locks-long
check-hostile: $(BUILD)/rusd $(BUILD)/rusd_waldump
	@test/run-tap $(if $(V),-v) "test/cluster/hostile.py --server $(BUILD)/rusd --waldump $(BUILD)/rusd_waldump $(seed)"
.PHONY: check-members check-hostile

# Seconds of faults; every kind comes at least once, however long that takes.  KINDS: only these, with commas.
CHAOS ?= 60
KINDS ?=
faults = --seconds $(CHAOS) $(if $(KINDS),--only $(KINDS)) $(seed)
check-chaos: inject-build $(BUILD)/rusd $(BUILD)/rusd_waldump $(BUILD)/rusd_witness
	@test/run-tap $(if $(V),-v) -t 3600 "test/cluster/chaos.py --server $(INJECT_SERVER) --waldump $(BUILD)/rusd_waldump $(faults)" \
		"test/cluster/chaos.py --server $(BUILD)/rusd --no-inject --witness $(BUILD)/rusd_witness $(faults)"
check-chaos-long:
	+@$(MAKE) --no-print-directory check-chaos CHAOS=1800
.PHONY: check-chaos check-chaos-long

# Watches, and leases, while members are killed, cut off and paused.
check-watches: inject-build
	@test/run-tap $(if $(V),-v) -t 3600 "test/cluster/watches.py --server $(INJECT_SERVER) $(faults)"
check-leases: inject-build
	@test/run-tap $(if $(V),-v) -t 3600 "test/cluster/leases.py --server $(INJECT_SERVER) $(faults)"
check-watches-long:
	+@$(MAKE) --no-print-directory check-watches CHAOS=1800
check-leases-long:
	+@$(MAKE) --no-print-directory check-leases CHAOS=1800
.PHONY: check-watches check-leases check-watches-long check-leases-long

# The checkers of histories that chaos.py believes, and that of watches.
check-histories:
	@test/run-tap $(if $(V),-v) "test/cluster/checkers.py $(seed)" "test/cluster/pasts.py $(seed)"
check-histories-long:
	@test/run-tap $(if $(V),-v) -t 1200 "test/cluster/checkers.py --histories 20000 $(seed)" "test/cluster/pasts.py --pasts 20000 $(seed)"
.PHONY: check-histories check-histories-long

check-tls: $(BUILD)/rusd
	@test/run-tap $(if $(V),-v) "test/cluster/tls.py --server $(BUILD)/rusd" \
		"test/cluster/tls_library.py $(BUILD)/rusd"

# Tests of other targets again, with every connection in a pooled backend.
POOLED := RUSD_MAX_DEDICATED_BACKENDS=0
check-pooled: $(BUILD)/rusd $(BUILD)/rusdctl
	@test/run-tap $(if $(V),-v) -t 1500 $(foreach name,tls transfer rights,"$(POOLED) test/cluster/$(name).py --server $(BUILD)/rusd") \
		"$(POOLED) test/conformance/vectors.py replay -j 2 --fifths $(FIFTHS) --server '$(CONFORMANCE_SERVER)' test/conformance/node.list" \
		$(foreach name,regress/watch regress/lock regress/users regress/activity cluster/budgets,"$(POOLED) test/$(name).py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl")
.PHONY: check-pooled

check-crash-long:
	+@$(MAKE) --no-print-directory check-crash ROUNDS=1000
check-backends-long:
	+@$(MAKE) --no-print-directory check-backends KILLS=10000

# A cluster of an earlier version is upgraded.  That version is built from the history, and it needs a library that rusd no longer does.
# Where a clone has no history, or the machine not that library, the tests say so and are skipped.
EARLIER := b69914c
# The last release without history IDs, and the last one before this version.
PREVIOUS := 5079c60
LAST := c6ff8e1
build/released/rusd-%:
	@if git cat-file -e $*^{commit} 2>/dev/null && echo '#include <http_parser.h>' | $(CC) -E - >/dev/null 2>&1; then \
		mkdir -p build/released/source-$* && git archive $* | tar -x -C build/released/source-$* && \
		$(MAKE) --no-print-directory -C build/released/source-$* CC=$(CC) ASAN= INJECT= build/$(notdir $(CC))/rusd >/dev/null && \
		mkdir -p $(@D) && cp build/released/source-$*/build/$(notdir $(CC))/rusd $@ && rm -rf build/released/source-$*; fi

check-upgrade: $(BUILD)/rusd $(BUILD)/rusdctl build/released/rusd-$(EARLIER) build/released/rusd-$(PREVIOUS) build/released/rusd-$(LAST)
	@test/run-tap $(if $(V),-v) "test/cluster/upgrade.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --earlier build/released/rusd-$(EARLIER) \
		--previous build/released/rusd-$(PREVIOUS) --last build/released/rusd-$(LAST)" \
		"test/cluster/wal_corruption.py --server $(BUILD)/rusd --earlier build/released/rusd-$(PREVIOUS) --only rollback"
.PHONY: check-upgrade

# Two members and a witness.  TURNS: so many rounds of two faults.  ONLY: tests whose names have this text.
TURNS ?= 5
ONLY ?=
check-witness: $(BUILD)/rusd $(BUILD)/rusd_witness build/released/rusd-$(EARLIER)
	@test/run-tap $(if $(V),-v) -t 86400 "test/cluster/witness.py --server $(BUILD)/rusd --witness $(BUILD)/rusd_witness \
		--earlier build/released/rusd-$(EARLIER) --rounds $(TURNS) $(if $(ONLY),--only $(ONLY)) $(seed)"
# 1,000 rounds, ten at a time: eight minutes.  V=1 shows after how much time writes have gone on.
check-witness-long: $(BUILD)/rusd $(BUILD)/rusd_witness
	@LANES=10 test/run-tap $(if $(V),-v) -t 86400 $(foreach lane,0 1 2 3 4 5 6 7 8 9,"test/cluster/witness.py --server $(BUILD)/rusd \
		--witness $(BUILD)/rusd_witness --only any --rounds 100 --rest 0.05 --seed $(lane)000")
check-auto: $(BUILD)/rusd $(BUILD)/rusdctl
	@test/run-tap $(if $(V),-v) -t 1800 "test/cluster/auto.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/cluster/ownership.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl"
# ETCD=PATH selects the etcd whose directories are taken over.
check-takeover: inject-build $(BUILD)/rusdctl $(BUILD)/rusd
	@test/run-tap $(if $(V),-v) -t 1800 "test/cluster/takeover.py --server $(INJECT_SERVER) --ctl $(BUILD)/rusdctl"
.PHONY: check-takeover
check-fencing: $(BUILD)/rusd $(BUILD)/rusdctl $(BUILD)/rusd_witness
	@test/run-tap $(if $(V),-v) -t 1800 "test/cluster/fencing.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --witness $(BUILD)/rusd_witness"
.PHONY: check-witness check-witness-long check-fencing check-auto

.PHONY: check-tls check-crash check-sync check-backends check-processes check-crash-long check-backends-long

# The server, with forbidden actions attempted each time that a process enters its sandbox.
$(BUILD)/rusd_probe: $(BUILD)/test/cluster/sandbox_probe.o $(BUILD)/src/backend/main/main.o $(BUILD)/librusd.a $(LINKING)
	$(call link_program,-Xlinker --wrap=confine $(SERVER_LIBS))
check-processes: $(BUILD)/rusd_probe $(BUILD)/rusd_witness
