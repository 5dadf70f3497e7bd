SERVER_OBJS += src/backend/replication/reconciler/reconciler.o
SERVER_OBJS += src/backend/replication/reconciler/survey.o
SERVER_OBJS += src/backend/replication/reconciler/restorenotice.o
