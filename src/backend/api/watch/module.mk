SERVER_OBJS += src/backend/api/watch/catchup.o
SERVER_OBJS += src/backend/api/watch/hub.o
SERVER_OBJS += src/backend/api/watch/plan.o
SERVER_OBJS += src/backend/api/watch/stream.o
SERVER_OBJS += src/backend/api/watch/watch.o
