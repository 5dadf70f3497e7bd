RAFT_TESTS := test_raft test_raft_rounds test_raft_changes test_raft_witness test_raft_forks
UNIT_TESTS += $(RAFT_TESTS)
$(foreach test,$(RAFT_TESTS),$(eval $(test)_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/raft/*.c))) \
	$(eval $(test)_EXTRA := test/unit/check_failed.o test/unit/raft_fixture.o))
