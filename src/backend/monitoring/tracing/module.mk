SERVER_OBJS += src/backend/monitoring/tracing/otlp.o
SERVER_OBJS += src/backend/monitoring/tracing/record.o
SERVER_OBJS += src/backend/monitoring/tracing/security.o
SERVER_OBJS += src/backend/monitoring/tracing/tracer.o
