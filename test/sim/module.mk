# The simulators (README here).

SIM_OBJS := $(addprefix $(BUILD)/,$(patsubst %.c,%.o,$(wildcard src/backend/replication/raft/*.c src/backend/storage/wal/*.c src/backend/base/format/*.c \
	src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c)))

$(BUILD)/test/sim/test_wal_crash: $(BUILD)/test/sim/test_wal_crash.o $(BUILD)/test/sim/simdisk.o $(SIM_OBJS)
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(UTILS_LIBS)

# ---- whole clusters: doc/internals/simulator.md ----
SIMULATOR_OBJS := $(addprefix $(BUILD)/test/sim/,simulator.o world.o member.o observe.o client.o workload.o chaos.o model.o \
	logcheck.o history.o said.o network.o transfer.o trace.o simdisk.o \
	disaster.o corrupt.o backup.o hello.o share.o operator.o repair.o auto.o scale.o liveness.o stream.o watchers.o exemption.o \
	keycheck.o stranger.o)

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
