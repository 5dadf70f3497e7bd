SERVER_OBJS += src/backend/utils/arena.o
SERVER_OBJS += src/backend/utils/config.o
SERVER_OBJS += src/backend/utils/config_check.o
SERVER_OBJS += src/backend/utils/config_file.o
SERVER_OBJS += src/backend/utils/config_help.o
SERVER_OBJS += src/backend/utils/config_tree.o
SERVER_OBJS += src/backend/utils/config_params.o
SERVER_OBJS += src/backend/utils/config_text.o
SERVER_OBJS += src/backend/utils/config_urls.o
SERVER_OBJS += src/backend/utils/crash.o
SERVER_OBJS += src/backend/utils/log.o
SERVER_OBJS += src/backend/utils/loglimit.o
SERVER_OBJS += src/backend/utils/logline.o
SERVER_OBJS += src/backend/utils/progress.o
SERVER_OBJS += src/backend/utils/socket.o
SERVER_OBJS += src/backend/utils/spelling.o
SERVER_OBJS += src/backend/utils/status.o
SERVER_OBJS += src/backend/utils/units.o
SERVER_OBJS += src/backend/utils/utf8.o

TOOL_COMMON_OBJS += src/backend/utils/arena.o
TOOL_COMMON_OBJS += src/backend/utils/progress.o
TOOL_COMMON_OBJS += src/backend/utils/spelling.o
TOOL_COMMON_OBJS += src/backend/utils/status.o
TOOL_COMMON_OBJS += src/backend/utils/units.o
TOOL_COMMON_OBJS += src/backend/utils/utf8.o

# The log with all that it calls, for the tests that link only a part of the server.
LOG_OBJS := $(addprefix src/backend/utils/,log.o loglimit.o logline.o status.o units.o utf8.o) src/backend/port/clock.o
