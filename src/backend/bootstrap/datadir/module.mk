SERVER_OBJS += src/backend/bootstrap/datadir/classify.o
SERVER_OBJS += src/backend/bootstrap/datadir/datadir.o
SERVER_OBJS += src/backend/bootstrap/datadir/setaside.o
SERVER_OBJS += src/backend/bootstrap/datadir/staging.o
SERVER_OBJS += src/backend/bootstrap/datadir/waldir.o
SERVER_OBJS += src/backend/bootstrap/datadir/versionrepair.o
SERVER_OBJS += src/backend/bootstrap/datadir/snapdb.o
SERVER_OBJS += src/backend/bootstrap/datadir/lineagefile.o
