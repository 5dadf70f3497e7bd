SERVER_OBJS += src/backend/network/json/compose.o
SERVER_OBJS += src/backend/network/json/read.o
SERVER_OBJS += src/backend/network/json/write.o
