SERVER_OBJS += src/backend/replication/witness/check.o
SERVER_OBJS += src/backend/replication/witness/record.o
SERVER_OBJS += src/backend/replication/witness/store.o
SERVER_OBJS += src/backend/replication/witness/vote.o
SERVER_OBJS += src/backend/replication/witness/wire.o
