SERVER_OBJS += src/backend/bootstrap/startup/discovery.o
SERVER_OBJS += src/backend/bootstrap/startup/nodestart.o
SERVER_OBJS += src/backend/bootstrap/startup/sizing.o
SERVER_OBJS += src/backend/bootstrap/startup/startup.o
SERVER_OBJS += src/backend/bootstrap/startup/waiting.o
SERVER_OBJS += src/backend/bootstrap/startup/walrepair.o
SERVER_OBJS += src/backend/bootstrap/startup/auto.o
SERVER_OBJS += src/backend/bootstrap/startup/signs.o
