SERVER_OBJS += src/backend/monitoring/audit/audit.o
