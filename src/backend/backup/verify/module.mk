SERVER_OBJS += src/backend/backup/verify/report.o
SERVER_OBJS += src/backend/backup/verify/view.o
SERVER_OBJS += src/backend/backup/verify/trees.o
SERVER_OBJS += src/backend/backup/verify/walscan.o
SERVER_OBJS += src/backend/backup/verify/directory.o
SERVER_OBJS += src/backend/backup/verify/verify.o
