SERVER_OBJS += src/backend/replication/reconciler/reconciler.o
