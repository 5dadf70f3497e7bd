SERVER_OBJS += src/backend/replication/history/awaited.o
SERVER_OBJS += src/backend/replication/history/fence.o
SERVER_OBJS += src/backend/replication/history/identity.o
