RESOLVE_OBJS := $(addprefix src/backend/base/port/,resolve.o dns.o dnsparse.o address.o)

SERVER_OBJS += src/backend/base/port/proc.o
SERVER_OBJS += src/backend/base/port/clock.o
SERVER_OBJS += src/backend/base/port/crc32c.o
SERVER_OBJS += src/backend/base/port/filelock.o
SERVER_OBJS += src/backend/base/port/fs_os.o
SERVER_OBJS += $(RESOLVE_OBJS)
SERVER_OBJS += src/backend/base/port/forbidden.o
SERVER_OBJS += src/backend/base/port/fork.o
SERVER_OBJS += src/backend/base/port/scratch.o
SERVER_OBJS += src/backend/base/port/thread.o
SERVER_OBJS += src/backend/base/port/mapped.o
