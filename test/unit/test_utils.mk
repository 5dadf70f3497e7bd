UNIT_TESTS += test_utils
test_utils_OBJS := src/backend/utils/arena.o $(LOG_OBJS)
test_utils_LIBS := -Wl,--wrap=malloc
