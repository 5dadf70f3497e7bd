UNIT_TESTS += test_checkpoint_pace
test_checkpoint_pace_EXTRA = $(test_checkpoint_EXTRA)
test_checkpoint_pace_OBJS = $(test_btree_OBJS)
