SERVER_OBJS += src/backend/wal/appender.o
SERVER_OBJS += src/backend/wal/build.o
SERVER_OBJS += src/backend/wal/corruption.o
SERVER_OBJS += src/backend/wal/fragment.o
SERVER_OBJS += src/backend/wal/recovery.o
SERVER_OBJS += src/backend/wal/prepare.o
SERVER_OBJS += src/backend/wal/reader.o
SERVER_OBJS += src/backend/wal/segment.o
SERVER_OBJS += src/backend/wal/state.o
SERVER_OBJS += src/backend/wal/writer.o

TOOL_COMMON_OBJS += src/backend/wal/segment.o
TOOL_COMMON_OBJS += src/backend/wal/state.o
TOOL_COMMON_OBJS += src/backend/wal/fragment.o
