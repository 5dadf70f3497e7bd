# Sends the state of one member to another.
SERVER_OBJS += src/backend/storage/transfer/receive.o
SERVER_OBJS += src/backend/storage/transfer/send.o
SERVER_OBJS += src/backend/storage/transfer/pack.o
