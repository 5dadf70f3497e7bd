SERVER_OBJS += src/backend/etcdformat/etcdlog/etcdlog.o
