SERVER_OBJS += src/backend/replication/compare/compare.o
