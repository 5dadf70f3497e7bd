SERVER_OBJS += src/backend/main/libraries.o
SERVER_OBJS += src/backend/main/main.o
