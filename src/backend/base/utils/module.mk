SERVER_OBJS += src/backend/base/utils/arena.o
SERVER_OBJS += src/backend/base/utils/config.o
SERVER_OBJS += src/backend/base/utils/config_check.o
SERVER_OBJS += src/backend/base/utils/config_file.o
SERVER_OBJS += src/backend/base/utils/config_gates.o
SERVER_OBJS += src/backend/base/utils/config_help.o
SERVER_OBJS += src/backend/base/utils/config_tree.o
SERVER_OBJS += src/backend/base/utils/config_params.o
SERVER_OBJS += src/backend/base/utils/config_protect.o
SERVER_OBJS += src/backend/base/utils/config_show.o
SERVER_OBJS += src/backend/base/utils/config_text.o
SERVER_OBJS += src/backend/base/utils/config_urls.o
SERVER_OBJS += src/backend/base/utils/crash.o
SERVER_OBJS += src/backend/base/utils/glob.o
SERVER_OBJS += src/backend/base/utils/hashtable.o
SERVER_OBJS += src/backend/base/utils/instant.o
SERVER_OBJS += src/backend/base/utils/log.o
SERVER_OBJS += src/backend/base/utils/loglimit.o
SERVER_OBJS += src/backend/base/utils/logline.o
SERVER_OBJS += src/backend/base/utils/progress.o
SERVER_OBJS += src/backend/base/utils/socket.o
SERVER_OBJS += src/backend/base/utils/spelling.o
SERVER_OBJS += src/backend/base/utils/status.o
SERVER_OBJS += src/backend/base/utils/units.o
SERVER_OBJS += src/backend/base/utils/utf8.o

# The log with all that it calls, for the tests that link only a part of the server.
LOG_OBJS := $(addprefix src/backend/base/utils/,log.o loglimit.o logline.o status.o units.o utf8.o) src/backend/base/port/clock.o
