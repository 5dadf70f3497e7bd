SERVER_OBJS += src/backend/storage/checkpointer/checkpointer.o
SERVER_OBJS += src/backend/storage/checkpointer/scrubber.o
SERVER_OBJS += src/backend/storage/checkpointer/xfs.o
