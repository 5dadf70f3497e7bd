SERVER_OBJS += src/backend/witness/check.o
SERVER_OBJS += src/backend/witness/record.o
SERVER_OBJS += src/backend/witness/store.o
SERVER_OBJS += src/backend/witness/talk.o
SERVER_OBJS += src/backend/witness/wire.o

TOOL_COMMON_OBJS += src/backend/witness/record.o
TOOL_COMMON_OBJS += src/backend/witness/store.o
TOOL_COMMON_OBJS += src/backend/witness/wire.o
