SERVER_OBJS += src/backend/etcdformat/ids/ids.o
