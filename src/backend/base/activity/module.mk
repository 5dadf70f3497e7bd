SERVER_OBJS += src/backend/base/activity/counters.o
SERVER_OBJS += src/backend/base/activity/metrics.o
