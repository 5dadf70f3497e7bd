# Pages: frames, places in the data file, checkpoints.
SERVER_OBJS += src/backend/storage/pagecache/bitmap.o
SERVER_OBJS += src/backend/storage/pagecache/scrub.o
SERVER_OBJS += src/backend/storage/pagecache/blocks.o
SERVER_OBJS += src/backend/storage/pagecache/checkpoint.o
SERVER_OBJS += src/backend/storage/pagecache/control.o
SERVER_OBJS += src/backend/storage/pagecache/files.o
SERVER_OBJS += src/backend/storage/pagecache/frames.o
SERVER_OBJS += src/backend/storage/pagecache/generation.o
SERVER_OBJS += src/backend/storage/pagecache/map.o
SERVER_OBJS += src/backend/storage/pagecache/newpages.o
SERVER_OBJS += src/backend/storage/pagecache/pace.o
SERVER_OBJS += src/backend/storage/pagecache/page.o
SERVER_OBJS += src/backend/storage/pagecache/copies.o
SERVER_OBJS += src/backend/storage/pagecache/corrupt.o
SERVER_OBJS += src/backend/storage/pagecache/pageread.o
SERVER_OBJS += src/backend/storage/pagecache/pinset.o
SERVER_OBJS += src/backend/storage/pagecache/release.o
SERVER_OBJS += src/backend/storage/pagecache/space.o
SERVER_OBJS += src/backend/storage/pagecache/tables.o
SERVER_OBJS += src/backend/storage/pagecache/version.o

TOOL_COMMON_OBJS += src/backend/storage/pagecache/control.o
TOOL_COMMON_OBJS += src/backend/storage/pagecache/version.o
