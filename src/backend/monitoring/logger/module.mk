SERVER_OBJS += src/backend/monitoring/logger/logger.o
SERVER_OBJS += src/backend/monitoring/logger/logfile.o
