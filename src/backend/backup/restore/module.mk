SERVER_OBJS += src/backend/backup/restore/archive.o
SERVER_OBJS += src/backend/backup/restore/backup.o
SERVER_OBJS += src/backend/backup/restore/commands.o
SERVER_OBJS += src/backend/backup/restore/restore.o
SERVER_OBJS += src/backend/backup/restore/log.o
SERVER_OBJS += src/backend/backup/restore/role.o
SERVER_OBJS += src/backend/backup/restore/spill.o
SERVER_OBJS += src/backend/backup/restore/sort.o
SERVER_OBJS += src/backend/backup/restore/keys.o
SERVER_OBJS += src/backend/backup/restore/target.o

TOOL_COMMON_OBJS += src/backend/backup/restore/archive.o
TOOL_COMMON_OBJS += src/backend/backup/restore/role.o
TOOL_COMMON_OBJS += src/backend/backup/restore/target.o
