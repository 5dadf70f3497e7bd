SERVER_OBJS += src/backend/storage/walwriter/walwriter.o
