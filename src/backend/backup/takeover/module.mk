SERVER_OBJS += src/backend/backup/takeover/addresses.o
SERVER_OBJS += src/backend/backup/takeover/agree.o
SERVER_OBJS += src/backend/backup/takeover/bitnami.o
SERVER_OBJS += src/backend/backup/takeover/copies.o
SERVER_OBJS += src/backend/backup/takeover/decision.o
SERVER_OBJS += src/backend/backup/takeover/files.o
SERVER_OBJS += src/backend/backup/takeover/hashes.o
SERVER_OBJS += src/backend/backup/takeover/takeover.o
