SERVER_OBJS += src/backend/startup/fence.o
SERVER_OBJS += src/backend/startup/nodestart.o
SERVER_OBJS += src/backend/startup/identity.o
