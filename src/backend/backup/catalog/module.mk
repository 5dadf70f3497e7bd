SERVER_OBJS += src/backend/backup/catalog/catalog.o
SERVER_OBJS += src/backend/backup/catalog/contents.o
SERVER_OBJS += src/backend/backup/catalog/directory.o
SERVER_OBJS += src/backend/backup/catalog/rclone.o
SERVER_OBJS += src/backend/backup/catalog/storage.o
