SERVER_OBJS += src/backend/session/dedicated.o
SERVER_OBJS += src/backend/session/line.o
SERVER_OBJS += src/backend/session/memory.o
SERVER_OBJS += src/backend/session/secure.o
SERVER_OBJS += src/backend/session/session.o
SERVER_OBJS += src/backend/session/pooled.o
