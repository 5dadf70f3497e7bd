SERVER_OBJS += src/backend/session/alone.o
SERVER_OBJS += src/backend/session/line.o
SERVER_OBJS += src/backend/session/memory.o
SERVER_OBJS += src/backend/session/secure.o
SERVER_OBJS += src/backend/session/session.o
SERVER_OBJS += src/backend/session/several.o
