SERVER_OBJS += src/backend/checkpointer/checkpointer.o
SERVER_OBJS += src/backend/checkpointer/xfs.o
