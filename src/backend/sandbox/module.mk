SERVER_OBJS += src/backend/sandbox/sandbox.o
SERVER_OBJS += src/backend/sandbox/confine.o

TOOL_COMMON_OBJS += src/backend/sandbox/sandbox.o
