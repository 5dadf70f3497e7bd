SERVER_OBJS += src/backend/network/outbound/outbound.o

TOOL_COMMON_OBJS += src/backend/network/outbound/outbound.o
