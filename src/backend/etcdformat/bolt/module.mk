SERVER_OBJS += src/backend/etcdformat/bolt/digest.o
SERVER_OBJS += src/backend/etcdformat/bolt/read.o
SERVER_OBJS += src/backend/etcdformat/bolt/record.o
SERVER_OBJS += src/backend/etcdformat/bolt/schema.o
SERVER_OBJS += src/backend/etcdformat/bolt/write.o
