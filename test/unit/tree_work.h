/*
 * tree_work.h
 *	  Counts cursor movements in the trees.  Link with tree_work.o and $(TREE_WORK_LIBS).
 *
 * test/unit/tree_work.h
 */
#ifndef TREE_WORK_H
#define TREE_WORK_H

extern uint64_t tree_work;

#endif /* TREE_WORK_H */
