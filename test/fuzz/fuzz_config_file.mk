FUZZ_TARGETS += fuzz_config_file
fuzz_config_file_OBJS := $(patsubst $(BUILD)/%,%,$(filter $(BUILD)/src/backend/base/utils/%,$(SERVER_OBJS))) \
	src/backend/base/port/clock.o $(RESOLVE_OBJS)
fuzz_config_file_LIBS := $(UTILS_LIBS)
fuzz_config_file_OPTIONS := -max_len=4096
fuzz_config_file_RUNS := 2000
