SERVER_OBJS += src/backend/storage/pager/pager.o
