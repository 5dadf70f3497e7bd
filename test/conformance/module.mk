# Recorded conversations with etcd 3.7.1, replayed (README.md here).

CONFORMANCE ?=
# Which fifths of the conversations, for example 13.
FIFTHS ?= 12345
# Each conversation gets a new server, which zero-fills its WAL segments, so those are small.
CONFORMANCE_SERVER = $(BUILD)/rusd --data-dir {data} \
	--listen-client-urls http://127.0.0.1:{client} --advertise-client-urls http://127.0.0.1:{client} \
	--listen-peer-urls http://127.0.0.1:{peer} --initial-advertise-peer-urls http://127.0.0.1:{peer} \
	--initial-cluster default=http://127.0.0.1:{peer} --log-level=error --quota-mode=etcd --wal-segment-size=1MiB

check-conformance: $(BUILD)/rusd
	@test/run-tap $(if $(V),-v) -t 1500 "test/conformance/vectors.py replay -j 2 --fifths $(FIFTHS) $(CONFORMANCE) --server '$(CONFORMANCE_SERVER)' test/conformance/node.list test/conformance/cluster.list"

# The same with a follower of three members.  A fifth of them takes its turn by the number of commits; -long: all.
FOLLOWER = test/conformance/follower.py -j 2 $(CONFORMANCE) --server $(BUILD)/rusd

check-conformance-follower: FIFTHS = $(shell expr $$(git rev-list --count HEAD 2>/dev/null || date +%j) % 5 + 1)
check-conformance-follower: $(BUILD)/rusd
	@test/run-tap $(if $(V),-v) -t 1500 "$(FOLLOWER) --fifths $(FIFTHS) test/conformance/node.list test/conformance/cluster.list"
check-conformance-follower-long: $(BUILD)/rusd
	@test/run-tap $(if $(V),-v) -t 3000 "$(FOLLOWER) test/conformance/node.list test/conformance/cluster.list"
.PHONY: check-conformance check-conformance-follower check-conformance-follower-long

# Random conversations, others each time.  Not part of make check-world: needs etcd, which is found as for make bench if ETCD does not name it.
KIND ?=
compare-etcd: SECONDS ?= 120
compare-etcd: $(BUILD)/rusd
	@test/conformance/compare.py --server $(BUILD)/rusd --seconds $(SECONDS) $(seed) $(if $(KIND),--kind $(KIND)) $(if $(filter-out etcd,$(ETCD)),--etcd $(ETCD))
.PHONY: compare-etcd
