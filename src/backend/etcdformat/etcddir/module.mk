SERVER_OBJS += src/backend/etcdformat/etcddir/etcddir.o
SERVER_OBJS += src/backend/etcdformat/etcddir/members.o
SERVER_OBJS += src/backend/etcdformat/etcddir/v2keys.o
