# Copy-on-write B+trees over pages.
SERVER_OBJS += src/backend/storage/btree/treecell.o
SERVER_OBJS += src/backend/storage/btree/treecheck.o
SERVER_OBJS += src/backend/storage/btree/treechain.o
SERVER_OBJS += src/backend/storage/btree/treecursor.o
SERVER_OBJS += src/backend/storage/btree/treecut.o
SERVER_OBJS += src/backend/storage/btree/treemove.o
SERVER_OBJS += src/backend/storage/btree/treepage.o
SERVER_OBJS += src/backend/storage/btree/treepath.o
SERVER_OBJS += src/backend/storage/btree/treesearch.o
SERVER_OBJS += src/backend/storage/btree/treeshift.o
SERVER_OBJS += src/backend/storage/btree/treesum.o
SERVER_OBJS += src/backend/storage/btree/treetake.o
SERVER_OBJS += src/backend/storage/btree/treeverify.o
SERVER_OBJS += src/backend/storage/btree/treewalk.o
SERVER_OBJS += src/backend/storage/btree/treewrite.o
