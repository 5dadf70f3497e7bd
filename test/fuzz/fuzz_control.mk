FUZZ_TARGETS += fuzz_control
fuzz_control_OBJS := test/fuzz/one_file.o src/backend/storage/pagecache/control.o src/backend/storage/pagecache/files.o \
	src/backend/storage/pagecache/map.o \
	src/backend/base/port/crc32c.o src/backend/base/port/fs_os.o $(LOG_OBJS)
