SERVER_OBJS += src/backend/base/format/entry.o
SERVER_OBJS += src/backend/base/format/follow.o
SERVER_OBJS += src/backend/base/format/membership.o
SERVER_OBJS += src/backend/base/format/ops.o
SERVER_OBJS += src/backend/base/format/part.o
SERVER_OBJS += src/backend/base/format/walformat.o
