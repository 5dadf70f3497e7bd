UNIT_TESTS += test_base64
UNIT_TESTS += test_cgroup
test_cgroup_OBJS := src/backend/base/port/proc.o
UNIT_TESTS += test_condition
UNIT_TESTS += test_config
test_config_OBJS := $(patsubst $(BUILD)/%,%,$(filter $(BUILD)/src/backend/base/utils/%,$(SERVER_OBJS))) \
	src/backend/base/port/clock.o $(RESOLVE_OBJS)
test_config_EXTRA := test/unit/fixtures/config_fixture.o
CONFIG_FILE_TESTS := test_config_file test_config_guards test_config_merge test_config_old test_config_table test_config_text
UNIT_TESTS += $(CONFIG_FILE_TESTS)
$(foreach test,$(CONFIG_FILE_TESTS),$(eval $(test)_OBJS := $(test_config_OBJS)))
$(foreach test,$(CONFIG_FILE_TESTS),$(eval $(test)_EXTRA := $(test_config_EXTRA)))
UNIT_TESTS += test_constants
test_constants_OBJS := src/backend/base/port/proc.o
UNIT_TESTS += test_cores
UNIT_TESTS += test_entry
test_entry_OBJS := src/backend/base/format/entry.o src/backend/base/format/follow.o src/backend/base/format/ops.o
test_entry_EXTRA := test/unit/fixtures/check_failed.o
UNIT_TESTS += test_log
test_log_OBJS := $(LOG_OBJS)
test_log_LIBS := -Wl,--wrap=poll
UNIT_TESTS += test_metrics
UNIT_TESTS += test_part
test_part_OBJS := src/backend/base/format/entry.o src/backend/base/format/follow.o src/backend/base/format/ops.o src/backend/base/format/part.o \
	src/backend/base/format/walformat.o src/backend/base/port/crc32c.o
test_part_EXTRA := test/unit/fixtures/check_failed.o test/unit/fixtures/part_fixture.o
UNIT_TESTS += test_port
test_port_OBJS := src/backend/base/port/clock.o src/backend/base/port/crc32c.o src/backend/base/port/fs_os.o src/backend/base/port/proc.o
test_port_EXTRA := test/unit/fixtures/check_failed.o
UNIT_TESTS += test_resolve
test_resolve_OBJS := src/backend/base/port/clock.o $(RESOLVE_OBJS)
test_resolve_EXTRA := test/unit/fixtures/check_failed.o
UNIT_TESTS += test_shmem test_latch test_ring test_publish test_interest test_leases test_tokens
IPC_TEST_OBJS := src/backend/base/port/forbidden.o src/backend/base/port/fork.o \
	$(addprefix src/backend/base/ipc/,shmem.o publish.o slot.o condition.o latch.o ring.o replyqueue.o process.o inject.o \
	interest.o interests.o tables.o) \
	$(LOG_OBJS) $(RESOLVE_OBJS) src/backend/base/port/mapped.o src/backend/base/port/crc32c.o
test_shmem_OBJS := $(IPC_TEST_OBJS) src/backend/storage/pagecache/tables.o src/backend/base/port/proc.o
test_latch_OBJS := $(IPC_TEST_OBJS)
test_ring_OBJS := $(IPC_TEST_OBJS)
test_publish_OBJS := $(IPC_TEST_OBJS)
test_interest_OBJS := $(IPC_TEST_OBJS)
test_leases_OBJS := $(IPC_TEST_OBJS)
test_tokens_OBJS := $(IPC_TEST_OBJS)
test_shmem_EXTRA := test/unit/fixtures/ipc_fixture.o
test_latch_EXTRA := test/unit/fixtures/ipc_fixture.o
test_ring_EXTRA := test/unit/fixtures/ipc_fixture.o
test_publish_EXTRA := test/unit/fixtures/ipc_fixture.o
test_interest_EXTRA := test/unit/fixtures/ipc_fixture.o
test_leases_EXTRA := test/unit/fixtures/ipc_fixture.o
test_tokens_EXTRA := test/unit/fixtures/ipc_fixture.o
test_latch_LIBS := -pthread
test_ring_LIBS := -pthread
test_publish_LIBS := -pthread
test_interest_LIBS := -pthread -Wl,--wrap=kill
test_leases_LIBS := -pthread
test_tokens_LIBS := -pthread
UNIT_TESTS += test_shown
test_shown_OBJS := $(IPC_TEST_OBJS)
test_shown_LIBS := -pthread
test_shown_EXTRA := test/unit/fixtures/ipc_fixture.o
UNIT_TESTS += test_instant
test_instant_OBJS := src/backend/base/utils/instant.o $(LOG_OBJS)
UNIT_TESTS += test_thread
UNIT_TESTS += test_shellcommand
UNIT_TESTS += test_utf8
UNIT_TESTS += test_utils
test_utils_OBJS := src/backend/base/utils/arena.o $(LOG_OBJS)
test_utils_LIBS := -Wl,--wrap=malloc

# The tests that run lock-free code in several threads (make check-tsan).
TSAN_UNITS := test_publish test_shown test_interest test_leases test_tokens test_latch test_ring \
	test_session_memory test_password
