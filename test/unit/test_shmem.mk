UNIT_TESTS += test_shmem test_latch test_ring test_publish test_interest test_leases test_tokens
IPC_TEST_OBJS := $(addprefix src/backend/ipc/,shmem.o publish.o slot.o condition.o latch.o ring.o process.o inject.o \
	interest.o interests.o tables.o) \
	$(LOG_OBJS) src/backend/port/resolve.o src/backend/port/mapped.o src/backend/port/crc32c.o
test_shmem_OBJS := $(IPC_TEST_OBJS) src/backend/pagecache/tables.o src/backend/port/proc.o
test_latch_OBJS := $(IPC_TEST_OBJS)
test_ring_OBJS := $(IPC_TEST_OBJS)
test_publish_OBJS := $(IPC_TEST_OBJS)
test_interest_OBJS := $(IPC_TEST_OBJS)
test_leases_OBJS := $(IPC_TEST_OBJS)
test_tokens_OBJS := $(IPC_TEST_OBJS)
test_shmem_EXTRA := test/unit/ipc_fixture.o
test_latch_EXTRA := test/unit/ipc_fixture.o
test_ring_EXTRA := test/unit/ipc_fixture.o
test_publish_EXTRA := test/unit/ipc_fixture.o
test_interest_EXTRA := test/unit/ipc_fixture.o
test_leases_EXTRA := test/unit/ipc_fixture.o
test_tokens_EXTRA := test/unit/ipc_fixture.o
test_latch_LIBS := -pthread
test_ring_LIBS := -pthread
test_publish_LIBS := -pthread
test_interest_LIBS := -pthread
test_leases_LIBS := -pthread
test_tokens_LIBS := -pthread

# Rings, latches and published states between threads, under the thread sanitizer.
check-tsan:
	$(MAKE) --no-print-directory TSAN=1 check-unit UNIT="test_publish test_shown test_interest test_leases test_tokens test_latch test_ring"
.PHONY: check-tsan
