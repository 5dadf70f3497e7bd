/*
 * tree_work.c
 *	  Counts cursor movements in the trees, through the linker's --wrap.
 *
 * test/unit/tree_work.c
 */
#include "rusd.h"

#include "btree/btree.h"
#include "tree_work.h"

uint64_t tree_work;

#define COUNT_CALLS(name, parameters, arguments)                                                   \
	extern Status __real_##name parameters;                                                        \
	extern Status __wrap_##name parameters;                                                        \
	Status __wrap_##name parameters                                                                \
	{                                                                                              \
		tree_work++;                                                                               \
		return __real_##name arguments;                                                            \
	}

#define STEP (TreeCursor * cursor)
#define SEEK (TreeCursor * cursor, PageAccess * access, TreeRoot root, const TreeKey *key)

COUNT_CALLS(tree_next, STEP, (cursor))
COUNT_CALLS(tree_previous, STEP, (cursor))
COUNT_CALLS(tree_seek, SEEK, (cursor, access, root, key))
COUNT_CALLS(tree_seek_before, SEEK, (cursor, access, root, key))
