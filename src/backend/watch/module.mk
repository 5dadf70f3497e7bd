SERVER_OBJS += src/backend/watch/hub.o
SERVER_OBJS += src/backend/watch/plan.o
SERVER_OBJS += src/backend/watch/stream.o
SERVER_OBJS += src/backend/watch/watch.o
