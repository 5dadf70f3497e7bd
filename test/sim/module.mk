# Simulations; one seed repeats a run.
#
#	make check-sim                  SEEDS=2000 FIRST=1: clusters of the node's real parts (doc/internals/simulator.md)
#	make check-sim-disasters        SEEDS=500 FIRST=1: corruption, lost volumes, restores, forced clusters
#	make check-sim-repairs          SEEDS=40 FIRST=1: corruption that members must repair by themselves
#	make check-sim-auto             SEEDS=500 FIRST=1: --initial-cluster-state=auto with scaling and lost volumes
#	make check-sim-liveness         SEEDS=500 FIRST=1: progress while faults last
#	make check-sim-archive          SEEDS=4000 FIRST=1: several clusters and an unreliable bucket
#	make check-sim-raft             SEEDS=200 FIRST=1: the consensus core alone, also with lost logs
#	make check-scenarios            named scenarios of the core, told and compared; RECORD=1 writes expected/
#	make check-sim-compilers        gcc and clang give the same runs, step by step
#	make check-sim-wal              SEEDS=1000
#	make check-sim-wal-long         200,000 seeds
#	build/<variant>/test/sim/test_wal_crash --first 4711 --seeds 1     repeats one

SIM_OBJS := $(addprefix $(BUILD)/,$(patsubst %.c,%.o,$(wildcard src/backend/replication/raft/*.c src/backend/storage/wal/*.c src/backend/base/format/*.c \
	src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c)))

$(BUILD)/test/sim/test_wal_crash: $(BUILD)/test/sim/test_wal_crash.o $(BUILD)/test/sim/simdisk.o $(SIM_OBJS)
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(UTILS_LIBS)

# ---- whole clusters: doc/internals/simulator.md ----
SIMULATOR_OBJS := $(addprefix $(BUILD)/test/sim/,simulator.o world.o member.o observe.o client.o workload.o chaos.o model.o \
	logcheck.o history.o said.o network.o transfer.o trace.o simdisk.o \
	disaster.o corrupt.o backup.o hello.o share.o operator.o repair.o auto.o scale.o liveness.o stream.o watchers.o exemption.o)

$(BUILD)/test/sim/simulator: $(SIMULATOR_OBJS) $(BUILD)/librusd.a
	$(CC) $(UNIT_LINKER) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(SERVER_LIBS)

CORE_OBJS := $(addprefix $(BUILD)/,test/sim/coremodel.o test/sim/corecheck.o test/sim/corelease.o test/sim/corelog.o test/sim/coretell.o \
	test/unit/fixtures/check_failed.o src/backend/replication/witness/record.o src/backend/replication/witness/vote.o $(patsubst %.c,%.o,$(wildcard src/backend/replication/raft/*.c src/backend/base/format/membership.c)))

$(BUILD)/test/sim/test_raft_core: $(BUILD)/test/sim/test_raft_core.o $(BUILD)/test/sim/exemption.o $(CORE_OBJS)
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^

$(BUILD)/test/sim/test_raft_scenarios: $(addprefix $(BUILD)/test/sim/,test_raft_scenarios.o scenario.o logplays.o memberplays.o witnessplays.o) $(CORE_OBJS)
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^

$(BUILD)/test/sim/archive_simulator: $(patsubst %.c,$(BUILD)/%.o,$(wildcard test/sim/archive/*.c)) $(BUILD)/test/sim/exemption.o $(BUILD)/test/unit/fixtures/bolt_fixture.o $(BUILD)/librusd.a
	$(CC) $(UNIT_LINKER) $(SANITIZE) $(LDFLAGS) -Wl,--wrap=log_write -o $@ $^ $(SERVER_LIBS)

SIM_PROGRAMS := $(addprefix $(BUILD)/test/sim/,simulator archive_simulator test_wal_crash test_raft_core test_raft_scenarios)

# Simulators replace parts of the server, so injection points can break their linking.  Otherwise only one shard would notice.
inject-simulators: inject-build
	+@$(if $(INJECT),,$(MAKE) --no-print-directory INJECT=1 $(SIM_PROGRAMS:$(BUILD)/%=$(BUILD)-inject/%))
.PHONY: inject-simulators
