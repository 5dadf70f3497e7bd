SERVER_OBJS += src/backend/etcdformat/etcdlog/etcdlog.o

TOOL_COMMON_OBJS += src/backend/etcdformat/etcdlog/etcdlog.o
