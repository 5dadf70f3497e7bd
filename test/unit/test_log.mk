UNIT_TESTS += test_log
test_log_OBJS := $(LOG_OBJS)
test_log_LIBS := -Wl,--wrap=poll
