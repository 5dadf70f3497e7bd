FUZZ_TARGETS += fuzz_page
fuzz_page_OBJS := test/fuzz/one_file.o test/unit/fixtures/tree_check.o $(patsubst %.c,%.o,$(wildcard src/backend/storage/btree/*.c \
	src/backend/storage/pagecache/*.c src/backend/base/ipc/*.c src/backend/base/utils/*.c src/backend/base/port/*.c))
fuzz_page_OPTIONS := -max_len=65536
fuzz_page_LIBS := $(UTILS_LIBS)
fuzz_page_RUNS := 1000
