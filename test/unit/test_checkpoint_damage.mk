UNIT_TESTS += test_checkpoint_damage
test_checkpoint_damage_EXTRA = $(test_checkpoint_EXTRA)
test_checkpoint_damage_OBJS = $(test_btree_OBJS)
