SERVER_OBJS += src/backend/api/session/dedicated.o
SERVER_OBJS += src/backend/api/session/line.o
SERVER_OBJS += src/backend/api/session/memory.o
SERVER_OBJS += src/backend/api/session/secure.o
SERVER_OBJS += src/backend/api/session/session.o
SERVER_OBJS += src/backend/api/session/pooled.o
SERVER_OBJS += src/backend/api/session/relay.o
SERVER_OBJS += src/backend/api/session/relayhooks.o
