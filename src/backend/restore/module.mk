SERVER_OBJS += src/backend/restore/archive.o
SERVER_OBJS += src/backend/restore/restore.o
SERVER_OBJS += src/backend/restore/log.o
SERVER_OBJS += src/backend/restore/role.o
SERVER_OBJS += src/backend/restore/spill.o
SERVER_OBJS += src/backend/restore/sort.o
SERVER_OBJS += src/backend/restore/keys.o

TOOL_COMMON_OBJS += src/backend/restore/archive.o
TOOL_COMMON_OBJS += src/backend/restore/role.o
