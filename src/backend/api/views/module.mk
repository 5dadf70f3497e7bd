SERVER_OBJS += src/backend/api/views/admin.o
SERVER_OBJS += src/backend/api/views/audit.o
SERVER_OBJS += src/backend/api/views/budgets.o
SERVER_OBJS += src/backend/api/views/slow.o
SERVER_OBJS += src/backend/api/views/upgrade.o
SERVER_OBJS += src/backend/api/views/declare.o
SERVER_OBJS += src/backend/api/views/locks.o
SERVER_OBJS += src/backend/api/views/timeline.o
