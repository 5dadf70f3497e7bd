SERVER_OBJS += src/backend/backup/salvage/journal.o
SERVER_OBJS += src/backend/backup/salvage/merge.o
SERVER_OBJS += src/backend/backup/salvage/salvage.o
