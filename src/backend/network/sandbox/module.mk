SERVER_OBJS += src/backend/network/sandbox/sandbox.o
SERVER_OBJS += src/backend/network/sandbox/confine.o
