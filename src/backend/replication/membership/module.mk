SERVER_OBJS += src/backend/replication/membership/probe.o
SERVER_OBJS += src/backend/replication/membership/candidate.o
SERVER_OBJS += src/backend/replication/membership/census.o
SERVER_OBJS += src/backend/replication/membership/force.o
SERVER_OBJS += src/backend/replication/membership/olddata.o
SERVER_OBJS += src/backend/replication/membership/reconcile.o
SERVER_OBJS += src/backend/replication/membership/decide.o
