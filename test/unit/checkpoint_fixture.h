/*
 * checkpoint_fixture.h
 *	  A tree with its pages, a checkpointer and a pager, on files in memory.  The test plays the applier.
 *
 * test/unit/checkpoint_fixture.h
 */
#ifndef CHECKPOINT_FIXTURE_H
#define CHECKPOINT_FIXTURE_H

#include "btree/btree.h"
#include "ipc/root.h"
#include "pagecache/checkpoint.h"

#include "memory_files.h"
#include "pages_fixture.h"

#define FRAMES 2048
#define CHECKPOINTS 6

/* One root that a checkpoint may have saved. */
typedef struct Saved
{
	uint64_t number;
	Model model;
} Saved;

typedef struct Node
{
	MemoryFiles *files;
	FileOps *fs;
	Shm *shm;
	PageSpace *space;
	TreeWriter writer;
	RootState root;
	Checkpointer *checkpointer;
	Model model;
	Random random;
	Pager *pager;
	Saved handed[CHECKPOINTS + 2]; /* in order */
	uint32_t handed_count;
} Node;

extern uint64_t test_now_ns; /* what test_clock shows */
extern const ClockOps test_clock;

extern void write_first_control(FileOps *fs);
/* From what is on disk, as startup and applier do it. */
extern Status node_start(Node *node, MemoryFiles *files);
extern void node_stop(Node *node);
extern void node_publish(Node *node);
extern void node_work(Node *node, uint32_t operations, uint32_t deletes);
/* The applier's part. */
extern void node_hand_over(Node *node, uint64_t log_position);
extern Status node_checkpoint(Node *node);
/* What was recovered is that model, and the map names its pages and no others. */
extern void node_verify(Node *node, const Model *model);
/* Work and checkpoints until something fails; false: it did. */
extern bool node_live(Node *node);
/* A whole life, before the one that crashes: what it left on disk is overwritten by that. */
extern uint64_t live_before(MemoryFiles *files, Model *left);

#endif /* CHECKPOINT_FIXTURE_H */
