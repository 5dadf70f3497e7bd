SERVER_OBJS += src/backend/backup/archiver/archiver.o
SERVER_OBJS += src/backend/backup/archiver/contents.o
SERVER_OBJS += src/backend/backup/archiver/owner.o
SERVER_OBJS += src/backend/backup/archiver/parts.o
SERVER_OBJS += src/backend/backup/archiver/destination.o
SERVER_OBJS += src/backend/backup/archiver/sending.o
SERVER_OBJS += src/backend/backup/archiver/upload.o

