SERVER_OBJS += src/backend/monitoring/collector/collector.o
SERVER_OBJS += src/backend/monitoring/collector/quota.o
