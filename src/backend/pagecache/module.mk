# Pages: frames, places in the data file, checkpoints.
SERVER_OBJS += src/backend/pagecache/bitmap.o
SERVER_OBJS += src/backend/pagecache/blocks.o
SERVER_OBJS += src/backend/pagecache/checkpoint.o
SERVER_OBJS += src/backend/pagecache/control.o
SERVER_OBJS += src/backend/pagecache/dead.o
SERVER_OBJS += src/backend/pagecache/files.o
SERVER_OBJS += src/backend/pagecache/frames.o
SERVER_OBJS += src/backend/pagecache/generation.o
SERVER_OBJS += src/backend/pagecache/map.o
SERVER_OBJS += src/backend/pagecache/newpages.o
SERVER_OBJS += src/backend/pagecache/pace.o
SERVER_OBJS += src/backend/pagecache/page.o
SERVER_OBJS += src/backend/pagecache/copies.o
SERVER_OBJS += src/backend/pagecache/corrupt.o
SERVER_OBJS += src/backend/pagecache/pageread.o
SERVER_OBJS += src/backend/pagecache/pinset.o
SERVER_OBJS += src/backend/pagecache/release.o
SERVER_OBJS += src/backend/pagecache/space.o
SERVER_OBJS += src/backend/pagecache/tables.o
SERVER_OBJS += src/backend/pagecache/version.o

TOOL_COMMON_OBJS += src/backend/pagecache/control.o
TOOL_COMMON_OBJS += src/backend/pagecache/version.o
