SERVER_OBJS += src/backend/etcdformat/export/export.o
