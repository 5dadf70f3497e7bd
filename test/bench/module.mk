# Speed and memory beside etcd and nghttpd (README here).  Not a test: prints figures and ratios.

$(BUILD)/test/bench/load: $(BUILD)/test/bench/load.o $(BUILD)/test/bench/objects.o $(BUILD)/test/bench/wire.o $(BUILD)/src/backend/base/port/crc32c.o
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(NGHTTP2_LIBS) $(CRYPTO_LIBS)

$(BUILD)/test/bench/listen: $(BUILD)/test/bench/listen.o $(BUILD)/test/bench/wire.o
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(NGHTTP2_LIBS) $(CRYPTO_LIBS)

$(BUILD)/test/bench/crowd: $(BUILD)/test/bench/crowd.o $(BUILD)/test/bench/wire.o
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(NGHTTP2_LIBS) $(CRYPTO_LIBS)

$(BUILD)/test/bench/flood: $(BUILD)/test/bench/flood.o $(BUILD)/test/bench/wire.o
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(NGHTTP2_LIBS) $(CRYPTO_LIBS)

$(BUILD)/test/bench/json: $(BUILD)/test/bench/json.o $(BUILD)/test/bench/wire.o
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(NGHTTP2_LIBS) $(CRYPTO_LIBS)

$(BUILD)/test/bench/handoff: $(BUILD)/test/bench/handoff.o $(BUILD)/test/bench/wire.o
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(NGHTTP2_LIBS) $(CRYPTO_LIBS)

# A server of net/ alone, to see what the wire costs.
$(BUILD)/test/bench/bench_net: $(BUILD)/test/bench/bench_net.o $(BUILD)/librusd.a
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(SERVER_LIBS)

BENCH ?=
bench: venv $(BUILD)/rusd $(BUILD)/rusdctl $(addprefix $(BUILD)/test/bench/,load listen crowd flood json handoff)
	@$(PYTHON) test/bench/bench.py --server $(BUILD)/rusd --load $(BUILD)/test/bench/load $(BENCH)

# The page measures the release's program, whose libraries are newer than the machine's.  SERVER names another one.
BENCH_RELEASE := build/bench-release
bench-release:
	+@$(MAKE) --no-print-directory release ARCHITECTURES=$$(dpkg --print-architecture)
	rm -rf $(BENCH_RELEASE) && mkdir -p $(BENCH_RELEASE)
	tar -xf dist/release/$(TARBALL_NAME).tar.gz -C $(BENCH_RELEASE) --strip-components=1

bench-report: venv $(if $(SERVER),,bench-release) $(addprefix $(BUILD)/test/bench/,load listen crowd flood handoff)
	@$(PYTHON) test/bench/report.py --server $(or $(SERVER),$(BENCH_RELEASE)/bin/rusd) --cflags='$(filter-out -g%,$(CFLAGS))' \
		--load $(BUILD)/test/bench/load $(BENCH)

# Unlike the benchmarks, it passes or fails.  "set -f" keeps the shell from expanding patterns of cells.
check-degraded: venv $(BUILD)/rusd
	@set -f; $(PYTHON) test/bench/degraded.py --server $(BUILD)/rusd $(DEGRADED)
.PHONY: bench bench-release bench-report check-degraded

# Wakes, rings and the start of a backend, without the rest of the node.
$(BUILD)/test/bench/bench_ipc: $(BUILD)/test/bench/bench_ipc.o $(BUILD)/librusd.a
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(SERVER_LIBS)

# The consensus core alone.
$(BUILD)/test/bench/bench_raft: $(BUILD)/test/bench/bench_raft.o $(BUILD)/test/unit/fixtures/check_failed.o \
		$(addprefix $(BUILD)/,$(patsubst %.c,%.o,$(wildcard src/backend/replication/raft/*.c src/backend/base/format/membership.c)))
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^

# A turn of process raft, without the rest of the node.
$(BUILD)/test/bench/bench_turn: $(BUILD)/test/bench/bench_turn.o $(BUILD)/librusd.a
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(SERVER_LIBS)

# What watches cost the applier.
$(BUILD)/test/bench/bench_interest: $(BUILD)/test/bench/bench_interest.o $(BUILD)/librusd.a
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(SERVER_LIBS)

# CI builds them all, because they seldom run.
bench-programs: $(addprefix $(BUILD)/test/bench/,load listen crowd flood json handoff $(basename $(notdir $(wildcard test/bench/bench_*.c)))) \
	$(BUILD)/test/unit/bench_store
.PHONY: bench-programs
