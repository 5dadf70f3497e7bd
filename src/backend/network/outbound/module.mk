SERVER_OBJS += src/backend/network/outbound/outbound.o

