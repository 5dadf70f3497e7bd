SERVER_OBJS += src/backend/backup/archiver/archiver.o
SERVER_OBJS += src/backend/backup/archiver/parts.o
SERVER_OBJS += src/backend/backup/archiver/sending.o
