/*
 * test_applier.c
 *	  The applier's turns over plain shared memory: the test plays raft, walwriter, checkpointer and
 * backend.
 *
 * test/unit/storage/test_applier.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../fixtures/cmocka_all.h"
#include "base/format/entry.h"
#include "base/ipc/area.h"
#include "base/ipc/interest.h"
#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/ipc/sweep.h"
#include "storage/applier/applier.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/range.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"
#include "storage/wal/wal.h"

#define MEMBER 77

typedef struct Node
{
	ClockOps clock; /* first: the applier's clock is the test's */
	uint64_t now_ns;
	Shm *shm;
	FileOps *fs;
	Applier *applier;
	WalAppender appender;
	ProposalWriter backend;
	uint32_t slot;
	uint32_t generation;
	uint64_t index;
	char directory[64];
} Node;

static Status
no_wait(PageAccess *access)
{
	(void) access;
	return RUSD_DAMAGED;
}

static uint64_t
clock_now(const ClockOps *self)
{
	return ((const Node *) (const void *) self)->now_ns;
}

static Node *
node_create_with_slots(uint64_t frames, uint64_t log_bytes, uint32_t backends)
{
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + backends,
						.wal_buffer_bytes = log_bytes,
						.wal_segment_bytes = 4 * log_bytes,
						.frame_count = frames};
	RootState empty = {.revision = 1,
					   .compacted = -1,
					   .compaction_done = -1,
					   .keys.page = PAGE_NONE,
					   .revisions.page = PAGE_NONE,
					   .system.page = PAGE_NONE};
	Node *node = calloc(1, sizeof(*node));
	PageAccess access;

	assert_non_null(node);
	(void) snprintf(node->directory, sizeof(node->directory), "/tmp/test_applier.XXXXXX");
	assert_non_null(mkdtemp(node->directory));
	node->fs = fs_os_open(node->directory);
	assert_non_null(node->fs);
	assert_int_equal(shm_create(&layout, false, &node->shm), RUSD_OK);
	for (uint32_t slot = 0; slot < PROC_ESSENTIAL_COUNT; slot++)
		slot_occupy(node->shm, slot);
	assert_true(slot_allocate(node->shm, &node->slot));
	node->generation = atomic_load(&node->shm->heads[node->slot].generation);
	proposal_writer_init(&node->backend, node->shm, node->slot);
	shm_root_write(node->shm, &empty);
	*node->shm->recovered = (NodeRecovered){.member_id = MEMBER,
											.replay_position = WAL_HEADER_BYTES,
											.log_end = WAL_HEADER_BYTES,
											.commit_position = WAL_HEADER_BYTES,
											.next_sequence = 1};
	atomic_store(&node->shm->positions->appended, WAL_HEADER_BYTES);
	atomic_store(&node->shm->positions->flushed, WAL_HEADER_BYTES);
	atomic_store(&node->shm->segments->ready_end, 1);
	wal_appender_init(&node->appender, node->shm, WAL_HEADER_BYTES, 0);
	access = (PageAccess){.shm = node->shm,
						  .area = node->shm->areas[PROC_APPLIER],
						  .slot = PROC_APPLIER,
						  .wait = no_wait};
	node->clock = clock_os;
	node->clock.monotonic_ns = clock_now;
	node->now_ns = 1;
	assert_int_equal(applier_create(node->shm, node->fs, &node->clock, access, -1, &node->applier),
					 RUSD_OK);
	return node;
}

static Node *
node_create_sized(uint64_t frames, uint64_t log_bytes)
{
	return node_create_with_slots(frames, log_bytes, 4);
}

static Node *
node_create(void)
{
	return node_create_sized(4000, 1024 * 1024);
}

static void
node_destroy(Node *node)
{
	applier_destroy(node->applier);
	shm_destroy(node->shm);
	assert_int_equal(node->fs->unlink(node->fs, VERSION_FILE_NAME), 0);
	fs_os_close(node->fs);
	assert_int_equal(rmdir(node->directory), 0);
	free(node);
}

/* One record in a batch of its own, not committed yet.  Returns the sequence number of its request.
 */
static uint64_t
append(Node *node, uint32_t kind, uint64_t index, const void *body, size_t length, uint32_t flags,
	   uint64_t incarnation)
{
	bool ours = incarnation == node->shm->incarnation;
	EntryHeader header = {.id = {.member_id = MEMBER,
								 .incarnation = incarnation,
								 .sequence = ours ? proposal_begin(&node->backend) : 0,
								 .slot = node->slot,
								 .generation = node->generation},
						  .flags = flags};
	uint32_t total = (uint32_t) (sizeof(header) + length);
	uint8_t *payload;

	assert_int_equal(wal_batch_begin(&node->appender, wal_record_bytes(total)), RUSD_OK);
	payload = wal_batch_add(&node->appender, kind, index, index == 0 ? 0 : 1, total);
	assert_non_null(payload);
	memcpy(payload, &header, sizeof(header));
	if (length > 0)
		memcpy(payload + sizeof(header), body, length);
	(void) wal_batch_end(&node->appender, 0, 0);
	return header.id.sequence;
}

static void
commit(Node *node)
{
	uint64_t end = atomic_load(&node->shm->positions->appended);

	atomic_store(&node->shm->positions->flushed, end);
	atomic_store(&node->shm->positions->committed_by_flush, end);
}

static uint64_t
append_put(Node *node, const char *key, const char *value, uint32_t flags, uint64_t incarnation)
{
	uint64_t body[64];
	OpHeader header = {.kind = OP_PUT};
	uint32_t length =
		op_encode((uint8_t *) body, &header, (Bytes){(const uint8_t *) key, strlen(key)},
				  (Bytes){0}, (Bytes){(const uint8_t *) value, strlen(value)});

	return append(node, ENTRY_PUT, ++node->index, body, length, flags, incarnation);
}

static void
settle(Node *node)
{
	Status status;

	do
		status = applier_step(node->applier);
	while (status == RUSD_OK);
	assert_int_equal(status, RUSD_AGAIN);
}

static bool
slot_is_woken(const Node *node, uint32_t slot)
{
	return atomic_load(&node->shm->latches[slot].word) != 0;
}

/*
 * The applier waits until a put is committed.  Then it publishes the root, then the applied index,
 * then the answer.
 */
static void
test_put(void **state)
{
	Node *node = node_create();
	BackendArea *area = node->shm->areas[node->slot];
	PageAccess access = {.shm = node->shm, .area = area, .slot = node->slot, .wait = no_wait};
	uint64_t sequence = append_put(node, "a", "1", 0, node->shm->incarnation);
	Snapshot snapshot;
	RangeItem item;
	Reply reply;

	(void) state;
	settle(node);
	assert_int_equal(atomic_load(&node->shm->positions->applied_index), 0);
	assert_false(reply_take(&node->backend, &reply));
	commit(node);
	settle(node);
	assert_int_equal(atomic_load(&node->shm->positions->applied_index), 1);
	assert_int_equal(atomic_load(&node->shm->positions->applied_position),
					 atomic_load(&node->shm->positions->appended));
	assert_true(slot_is_woken(node, node->slot));
	assert_true(reply_take(&node->backend, &reply));
	assert_int_equal(reply.sequence, sequence);
	assert_int_equal(reply.status, RUSD_OK);
	assert_int_equal(reply.revision, 2);
	assert_int_equal(reply.flags, REPLY_CHANGED);
	assert_int_equal(snapshot_pin(&access, &snapshot), RUSD_OK);
	assert_int_equal(snapshot.root.number, reply.root);
	assert_int_equal(range_get(&snapshot, (Bytes){(const uint8_t *) "a", 1}, 3, 0, &item), RUSD_OK);
	snapshot_unpin(&snapshot);
	/* [rpc-31] The newest root shows the previous value of each write. */
	(void) append_put(node, "a", "2", ENTRY_WANTS_PIN, node->shm->incarnation);
	(void) append_put(node, "a", "3", ENTRY_WANTS_PIN, node->shm->incarnation);
	commit(node);
	settle(node);
	for (int i = 0; i < 2; i++)
	{
		assert_true(reply_take(&node->backend, &reply));
		assert_int_equal(reply.flags, REPLY_CHANGED);
		assert_int_equal(snapshot_pin(&access, &snapshot), RUSD_OK);
		assert_int_equal(
			range_get(&snapshot, (Bytes){(const uint8_t *) "a", 1}, reply.revision, 0, &item),
			RUSD_OK);
		assert_int_equal(item.mod_revision, reply.revision - 1);
		snapshot_unpin(&snapshot);
	}
	node_destroy(node);
}

static bool
hibernates_after(Node *node, uint64_t ms)
{
	node->now_ns += ms * 1000000;
	settle(node);
	return atomic_load(&node->shm->positions->applier_hibernates) != 0;
}

/* [applier-10] */
static void
test_hibernation(void **state)
{
	Node *node = node_create();

	(void) state;
	assert_false(hibernates_after(node, 0));
	assert_false(hibernates_after(node, 999));
	assert_true(hibernates_after(node, 1));

	/* Only the first write wakes the checkpointer. */
	for (int i = 0; i < 2; i++)
	{
		latch_reset(&node->shm->latches[PROC_CHECKPOINTER]);
		(void) append_put(node, "a", "1", 0, node->shm->incarnation);
		commit(node);
		assert_false(hibernates_after(node, 0));
		assert_int_equal(slot_is_woken(node, PROC_CHECKPOINTER), i == 0);
	}

	/* No wakeup announces that a full disk has space again. */
	atomic_store(&node->shm->segments->no_room, 1);
	assert_false(hibernates_after(node, 5000));
	assert_false(hibernates_after(node, 5000));
	atomic_store(&node->shm->segments->no_room, 0);
	settle(node);
	assert_true(hibernates_after(node, 1000));
	node_destroy(node);
}

/*
 * An answer goes only to its own request, not to another incarnation, another generation or a dead
 * slot.
 */
static void
test_identities(void **state)
{
	Node *node = node_create();
	Reply reply;

	(void) state;
	(void) append_put(node, "a", "1", ENTRY_WANTS_PIN, node->shm->incarnation + 1);
	node->generation++;
	(void) append_put(node, "a", "2", ENTRY_WANTS_PIN, node->shm->incarnation);
	node->generation--;
	commit(node);
	settle(node);
	assert_int_equal(atomic_load(&node->shm->positions->applied_index), 2);
	assert_false(reply_take(&node->backend, &reply)); /* [applier-3] */
	(void) append_put(node, "a", "3", ENTRY_WANTS_PIN, node->shm->incarnation);
	commit(node);
	slot_mark_dead(node->shm, node->slot);
	settle(node);
	assert_int_equal(atomic_load(&node->shm->positions->applied_index), 3);
	assert_int_equal(atomic_load(&node->shm->applier_acks[node->slot].generation),
					 node->generation);
	node_destroy(node);
}

/* More entries than one batch takes are applied in their order, and each is answered once. */
static void
test_many(void **state)
{
	Node *node = node_create();
	Reply reply;
	uint64_t next = 1;

	(void) state;
	for (int round = 0; round < 12; round++)
	{
		for (int i = 0; i < 200; i++)
		{
			char key[16];

			(void) snprintf(key, sizeof(key), "key%d", i);
			(void) append_put(node, key, "value", 0, node->shm->incarnation);
		}
		commit(node);
		settle(node);
		while (reply_take(&node->backend, &reply))
		{
			assert_int_equal(reply.sequence, next);
			assert_int_equal(reply.revision, next + 1);
			next++;
		}
	}
	assert_int_equal(next, 2401);
	node_destroy(node);
}

/*
 * The applier wakes a process that waits for an applied index, once that index is applied and not
 * before.  If a backend has overwritten the mark, the wake comes one tick later.
 */
static void
test_waiters(void **state)
{
	Node *node = node_create();
	BackendArea *area = node->shm->areas[node->slot];

	(void) state;
	settle(node);
	atomic_store(&area->applied_wanted, 2);
	marks_set(node->shm->applied_marks, node->slot);
	(void) append_put(node, "a", "1", 0, node->shm->incarnation + 1);
	commit(node);
	settle(node);
	assert_false(slot_is_woken(node, node->slot));
	(void) append_put(node, "a", "1", 0, node->shm->incarnation + 1);
	commit(node);
	settle(node);
	assert_true(slot_is_woken(node, node->slot));
	node_destroy(node);
}

/* The last slot is beyond the first step of the sweep. */
static void
test_waiter_with_a_lost_mark(void **state)
{
	Node *node = node_create_with_slots(4000, 1024 * 1024, SWEEP_SLOTS);
	uint32_t last = 0;

	(void) state;
	for (uint32_t i = 1; i < SWEEP_SLOTS; i++)
		assert_true(slot_allocate(node->shm, &last));
	(void) append_put(node, "a", "1", 0, node->shm->incarnation + 1);
	commit(node);
	settle(node);
	atomic_store(&node->shm->areas[last]->applied_wanted, 1);
	for (int step = 1; step <= 2; step++)
	{
		node->now_ns += 100000000;
		settle(node);
		assert_int_equal(slot_is_woken(node, last), step == 2);
	}
	node_destroy(node);
}

static void
append_delete(Node *node, const char *key, const char *range_end)
{
	uint64_t body[64];
	OpHeader header = {.kind = OP_DELETE};
	uint32_t length =
		op_encode((uint8_t *) body, &header, (Bytes){(const uint8_t *) key, strlen(key)},
				  (Bytes){(const uint8_t *) range_end, strlen(range_end)}, (Bytes){0});

	(void) append(node, ENTRY_DELETE_RANGE, ++node->index, body, length, 0,
				  node->shm->incarnation + 1);
}

/*
 * Whether the applier wakes the watcher for what is in the log.  Returns the revision from which on
 * the watcher has to read.
 */
static int64_t
told(Node *node, Interest *interest, int64_t seen)
{
	int64_t unread;
	RootState root;

	latch_reset(&node->shm->latches[node->slot]);
	commit(node);
	settle(node);
	unread = interest_unread(interest, seen);
	assert_int_equal(slot_is_woken(node, node->slot), unread != 0);
	shm_root_read(node->shm, &root);
	interest_tell(interest, root.revision);
	return unread;
}

/* Puts and deletes, of one key or of many, wake only the watchers of these keys. */
static void
test_watches(void **state)
{
	Node *node = node_create();
	uint64_t elsewhere = node->shm->incarnation + 1;
	Interest *interest;
	uint64_t ticket;

	(void) state;
	assert_int_equal(interest_create(node->shm, node->slot, &interest), RUSD_OK);
	assert_int_equal(interest_add(interest, (Bytes){(const uint8_t *) "k", 1},
								  (Bytes){(const uint8_t *) "l", 1}, &ticket),
					 RUSD_OK);
	(void) append_put(node, "k1", "before", 0, elsewhere);
	assert_int_equal(told(node, interest, 1), 0);
	interest_show(interest);
	settle(node);
	assert_true(interest_is_heard(interest, ticket));
	assert_true(slot_is_woken(node, node->slot));

	(void) append_put(node, "l", "3", 0, elsewhere);
	assert_int_equal(told(node, interest, 2), 0);
	(void) append_put(node, "m", "4", 0, elsewhere);
	(void) append_put(node, "k2", "5", 0, elsewhere);
	(void) append_put(node, "k2", "6", 0, elsewhere);
	assert_int_equal(told(node, interest, 3), 5);
	append_delete(node, "k2", "");
	assert_int_equal(told(node, interest, 6), 7);
	append_delete(node, "m", "z");
	assert_int_equal(told(node, interest, 7), 0);
	append_delete(node, "a", "z"); /* k1 and l */
	assert_int_equal(told(node, interest, 8), 9);
	append_delete(node, "k", "l"); /* nothing is left */
	assert_int_equal(told(node, interest, 9), 0);
	slot_mark_dead(node->shm, node->slot);
	(void) append_put(node, "k", "10", 0, elsewhere);
	assert_int_equal(told(node, interest, 9), 0);
	interest_destroy(interest);
	node_destroy(node);
}

/* The applier hands the checkpointer a root when it asks for one. */
static void
test_hand_over(void **state)
{
	Node *node = node_create();
	CheckpointRoot *handed = node->shm->checkpoint_root;
	RootState published;
	EntryMember member = {.member_id = 5, .action = MEMBER_ADD, .is_learner = 1, .max_learners = 1};
	uint8_t body[sizeof(member) + 4] = {0};
	uint64_t pages = 0;

	(void) state;
	memcpy(body, &member, sizeof(member));
	(void) append_put(node, "a", "1", 0, node->shm->incarnation);
	(void) append(node, ENTRY_MEMBER, ++node->index, body, sizeof(body), 0, node->shm->incarnation);
	commit(node);
	atomic_store(&node->shm->requests->root_wanted, 3);
	settle(node);
	assert_int_equal(atomic_load(&handed->root_given), 3);
	/* [applier-4]: it is the published root, and the log begins behind it. */
	shm_root_read(node->shm, &published);
	assert_int_equal(handed->root.number, published.number);
	assert_int_equal(handed->root.applied_index, 2);
	assert_int_equal(handed->root.applied_term, 1);
	assert_int_equal(handed->root.revision, 2);
	assert_int_equal(handed->keys_changed, 1);
	assert_int_equal(handed->log_position, atomic_load(&node->shm->positions->appended));
	assert_int_equal(handed->hard_state.commit_index, 2);
	assert_int_equal(handed->hard_state.commit_term, 1);
	assert_int_equal(handed->configuration.index, 2);
	assert_int_equal(handed->configuration.member_count, 1);
	assert_int_equal(handed->configuration.members[0].id, 5);
	assert_int_equal(handed->configuration.members[0].is_learner, 1);
	for (uint64_t page = 0; page < handed->bitmap_bits; page++)
		pages += node->shm->checkpoint_bitmap[page / 64] >> (page % 64) & 1;
	assert_int_equal(pages, handed->root.pages_used);
	assert_true(slot_is_woken(node, PROC_CHECKPOINTER));
	node_destroy(node);
}

/*
 * COMPACT-5: a physical compaction is answered when the removal is done, which takes several turns.
 */
static void
test_physical_compaction(void **state)
{
	Node *node = node_create();
	EntryCompact compact = {.revision = 1000, .physical = 1};
	uint64_t sequence;
	Reply reply;
	Status status;
	int turns = 0;

	(void) state;
	for (int i = 0; i < 1000; i++)
	{
		(void) append_put(node, "a", "1", 0, node->shm->incarnation + 1);
		commit(node);
		if (i % 100 == 99)
			settle(node);
	}
	sequence = append(node, ENTRY_COMPACT, ++node->index, &compact, sizeof(compact), 0,
					  node->shm->incarnation);
	commit(node);
	for (; !reply_take(&node->backend, &reply); turns++)
	{
		RootState root;

		shm_root_read(node->shm, &root);
		assert_true(root.compaction_done < 1000);
		status = applier_step(node->applier);
		assert_int_equal(status, RUSD_OK);
	}
	assert_in_range(turns, 4, 100);
	assert_int_equal(reply.sequence, sequence);
	assert_int_equal(reply.status, RUSD_OK);
	node_destroy(node);
}

static void
compact(Node *node, int64_t revision, bool physical)
{
	EntryCompact body = {.revision = revision, .physical = physical};

	(void) append(node, ENTRY_COMPACT, ++node->index, &body, sizeof(body), 0,
				  node->shm->incarnation);
	commit(node);
	settle(node);
}

static int64_t
compacted_up_to(const Node *node)
{
	RootState root;

	shm_root_read(node->shm, &root);
	return root.compaction_done;
}

/* Makes a backend that watches "a", then 99 versions of it.  The backend has read none of them. */
static Interest *
watch_and_write(Node *node)
{
	Interest *interest;
	uint64_t ticket;

	assert_int_equal(interest_create(node->shm, node->slot, &interest), RUSD_OK);
	assert_int_equal(interest_add(interest, (Bytes){(const uint8_t *) "a", 1}, (Bytes){0}, &ticket),
					 RUSD_OK);
	interest_show(interest);
	settle(node);
	assert_true(interest_is_heard(interest, ticket));
	for (int i = 0; i < 99; i++)
		(void) append_put(node, "a", "1", 0, node->shm->incarnation + 1);
	commit(node);
	settle(node);
	return interest;
}

#define SECOND UINT64_C(1000000000)

/*
 * WATCH-32: the removal spares what a watch still has to read, unless its client does not read for
 * long.
 */
static void
test_compaction_and_watches(void **state)
{
	Node *node = node_create();
	Interest *interest = watch_and_write(node);
	Reply reply;

	(void) state;
	/* Neither the answer nor the compaction point waits for the watch. */
	compact(node, 50, false);
	assert_true(reply_take(&node->backend, &reply));
	assert_int_equal(reply.status, RUSD_OK);
	assert_int_equal(compacted_up_to(node), -1);
	interest_tell(interest, 49);
	settle(node);
	assert_int_equal(compacted_up_to(node), -1);
	interest_tell(interest, 50);
	settle(node);
	assert_int_equal(compacted_up_to(node), 50);
	/* The watch has read it but not sent it. */
	interest_tell_unsent(interest, 55);
	interest_tell(interest, 100);
	compact(node, 54, false);
	assert_int_equal(compacted_up_to(node), 54);
	compact(node, 55, false);
	assert_int_equal(compacted_up_to(node), 54);
	interest_tell_unsent(interest, INT64_MAX);
	settle(node);
	assert_int_equal(compacted_up_to(node), 55);
	(void) append_put(node, "a", "2", 0, node->shm->incarnation + 1);
	commit(node);
	settle(node);
	compact(node, 101, false);
	node->now_ns += 9 * SECOND;
	settle(node);
	assert_int_equal(compacted_up_to(node), 55);
	node->now_ns += 1 * SECOND;
	settle(node);
	assert_int_equal(compacted_up_to(node), 101);
	/* Nobody waits for a backend that has died. */
	(void) append_put(node, "a", "3", 0, node->shm->incarnation + 1);
	commit(node);
	settle(node);
	compact(node, 102, false);
	assert_int_equal(compacted_up_to(node), 101);
	slot_mark_dead(node->shm, node->slot);
	settle(node);
	assert_int_equal(compacted_up_to(node), 102);
	interest_destroy(interest);
	node_destroy(node);
}

/* [rpc-31] The removal waits for the response to a write as it does for a watch. */
static void
test_compaction_and_holds(void **state)
{
	Node *node = node_create();
	_Atomic int64_t *held = &node->shm->areas[node->slot]->held_revision;

	(void) state;
	for (int i = 0; i < 10; i++)
		(void) append_put(node, "a", "1", 0, node->shm->incarnation + 1);
	atomic_store(held, 1);
	compact(node, 3, false);
	assert_int_equal(compacted_up_to(node), -1);
	/* The oldest write now is one that followed the compaction. */
	atomic_store(held, 4);
	settle(node);
	assert_int_equal(compacted_up_to(node), 3);
	compact(node, 4, false);
	node->now_ns += 9 * SECOND;
	settle(node);
	assert_int_equal(compacted_up_to(node), 3);
	node->now_ns += 1 * SECOND;
	settle(node);
	assert_int_equal(compacted_up_to(node), 4);
	compact(node, 5, false);
	assert_int_equal(compacted_up_to(node), 4);
	slot_mark_dead(node->shm, node->slot);
	settle(node);
	assert_int_equal(compacted_up_to(node), 5);
	node_destroy(node);
}

/* If somebody needs the room, the removal waits at most a second for clients that do not read. */
static void
test_compaction_is_asked_for(void **state)
{
	Node *node = node_create();
	Interest *interest = watch_and_write(node);
	ShmRequests *requests = node->shm->requests;
	uint64_t checkpoints;
	Reply reply;

	(void) state;
	compact(node, 50, true);
	assert_false(reply_take(&node->backend, &reply));
	node->now_ns += 1 * SECOND;
	settle(node);
	assert_true(reply_take(&node->backend, &reply));
	assert_int_equal(compacted_up_to(node), 50);
	/* The same if frames run short.  The second is counted from the compaction. */
	compact(node, 60, false);
	assert_true(reply_take(&node->backend, &reply));
	node->now_ns += 2 * SECOND;
	settle(node);
	assert_int_equal(compacted_up_to(node), 50);
	atomic_store(&requests->pages_wanted, 1000000);
	settle(node);
	assert_int_equal(compacted_up_to(node), 60);
	atomic_store(&requests->pages_wanted, 0);
	/* A defragmentation waits until the versions compacted before it can be removed. */
	compact(node, 70, false);
	assert_true(reply_take(&node->backend, &reply));
	checkpoints = atomic_load(&requests->checkpoint_wanted);
	(void) append(node, ENTRY_DEFRAGMENT, 0, NULL, 0, 0, node->shm->incarnation);
	commit(node);
	settle(node);
	assert_int_equal(compacted_up_to(node), 60);
	assert_int_equal(atomic_load(&requests->checkpoint_wanted), checkpoints);
	node->now_ns += 1 * SECOND;
	settle(node);
	assert_int_equal(compacted_up_to(node), 70);
	assert_true(atomic_load(&requests->checkpoint_wanted) > checkpoints);
	interest_destroy(interest);
	node_destroy(node);
}

/* Plays the checkpointer, which takes the root and finishes what was asked for, and the erasure. */
static void
finish_checkpoint(Node *node)
{
	ShmRequests *requests = node->shm->requests;
	uint64_t wanted = atomic_load(&requests->checkpoint_wanted);

	atomic_fetch_add(&requests->root_wanted, 1);
	settle(node);
	atomic_store(&node->shm->positions->durable_root, node->shm->checkpoint_root->root.number);
	atomic_store(&requests->checkpoint_done, wanted);
	requests->erasure.pages_done = requests->erasure.wal_done = requests->erasure.wanted;
}

/*
 * MAINT-21: a checkpoint, moving, another checkpoint, then the answer.  Writes are answered
 * meanwhile.
 */
static void
test_defragment(void **state)
{
	Node *node = node_create();
	uint64_t sequence;
	Reply reply;
	int checkpoints = 0;

	(void) state;
	for (int i = 0; i < 500; i++)
		(void) append_put(node, i % 2 ? "a" : "b", "1", 0, node->shm->incarnation + 1);
	/* An entry of an earlier incarnation is only replayed, so the applier does nothing for it. */
	(void) append(node, ENTRY_DEFRAGMENT, 0, NULL, 0, 0, node->shm->incarnation + 1);
	commit(node);
	settle(node);
	assert_int_equal(atomic_load(&node->shm->requests->checkpoint_wanted), 0);
	sequence = append(node, ENTRY_DEFRAGMENT, 0, NULL, 0, 0, node->shm->incarnation);
	commit(node);
	settle(node);
	assert_false(reply_take(&node->backend, &reply));
	(void) append_put(node, "c", "1", 0, node->shm->incarnation);
	commit(node);
	settle(node);
	assert_true(reply_take(&node->backend, &reply));
	assert_int_equal(reply.sequence, sequence + 1);
	for (; !reply_take(&node->backend, &reply); checkpoints++)
	{
		assert_in_range(checkpoints, 0, 10);
		finish_checkpoint(node);
		settle(node);
	}
	assert_in_range(checkpoints, 2, 10);
	assert_int_equal(reply.sequence, sequence);
	assert_int_equal(reply.status, RUSD_OK);
	node_destroy(node);
}

static void
fail_checkpoint(Node *node)
{
	ShmRequests *requests = node->shm->requests;

	atomic_store(&requests->checkpoint_failed, atomic_load(&requests->checkpoint_wanted));
	settle(node);
}

/*
 * If no checkpoint can be written, the defragmentation ends with an error, at its begin or later.
 * A later try may find room.
 */
static void
test_defragment_without_room(void **state)
{
	(void) state;
	for (int good = 0; good < 2; good++)
	{
		Node *node = node_create();
		uint64_t sequence;
		Reply reply;

		for (int i = 0; i < 500; i++)
			(void) append_put(node, i % 2 ? "a" : "b", "1", 0, node->shm->incarnation + 1);
		sequence = append(node, ENTRY_DEFRAGMENT, 0, NULL, 0, 0, node->shm->incarnation);
		commit(node);
		settle(node);
		for (int i = 0; i < good; i++)
		{
			finish_checkpoint(node);
			settle(node);
		}
		for (int failure = 0; failure < 3; failure++)
		{
			assert_false(reply_take(&node->backend, &reply));
			fail_checkpoint(node);
		}
		assert_true(reply_take(&node->backend, &reply));
		assert_int_equal(reply.sequence, sequence);
		assert_int_equal(reply.status, RUSD_NOSPACE);
		sequence = append(node, ENTRY_DEFRAGMENT, 0, NULL, 0, 0, node->shm->incarnation);
		commit(node);
		settle(node);
		fail_checkpoint(node);
		for (int i = 0; !reply_take(&node->backend, &reply); i++)
		{
			assert_in_range(i, 0, 10);
			finish_checkpoint(node);
			settle(node);
		}
		assert_int_equal(reply.sequence, sequence);
		assert_int_equal(reply.status, RUSD_OK);
		node_destroy(node);
	}
}

/* A gap in the log is damage, and nothing of it is applied. */
static void
test_gap(void **state)
{
	Node *node = node_create();

	(void) state;
	node->index = 1;
	wal_appender_begin_behind(&node->appender, node->index);
	(void) append_put(node, "a", "1", 0, node->shm->incarnation);
	commit(node);
	assert_int_equal(applier_step(node->applier), RUSD_DAMAGED); /* [applier-2] */
	assert_int_equal(atomic_load(&node->shm->positions->applied_index), 0);
	node_destroy(node);
}

static void
append_large(Node *node, const char *key, size_t value_length, uint16_t flags)
{
	OpHeader header = {.kind = OP_PUT, .flags = flags};
	Bytes name = {(const uint8_t *) key, strlen(key)};
	uint8_t *value = calloc(1, value_length + 1);
	uint32_t length = op_encode(NULL, &header, name, (Bytes){0}, (Bytes){value, value_length});
	uint8_t *body = calloc(1, length);

	assert_true(value != NULL && body != NULL);
	(void) op_encode(body, &header, name, (Bytes){0}, (Bytes){value, value_length});
	(void) append(node, ENTRY_PUT, ++node->index, body, length, 0, node->shm->incarnation + 1);
	free(body);
	free(value);
}

static uint64_t
pages_free(const Node *node)
{
	RootState root;

	shm_root_read(node->shm, &root);
	return root.pages_free;
}

static uint64_t
checkpoints_wanted(const Node *node)
{
	return atomic_load(&node->shm->requests->checkpoint_wanted);
}

/*
 * Lets applier and checkpointer take turns until the index is applied.  Returns how many
 * checkpoints that took.
 */
static int
apply_up_to(Node *node, uint64_t index)
{
	int checkpoints = 0;

	for (;;)
	{
		settle(node);
		if (atomic_load(&node->shm->positions->applied_index) >= index)
			return checkpoints;
		/* The applier waits only if it has asked for a checkpoint. */
		assert_true(checkpoints_wanted(node) > atomic_load(&node->shm->requests->checkpoint_done));
		assert_in_range(++checkpoints, 1, 1000);
		finish_checkpoint(node);
	}
}

/* After a restart the whole log is committed, and has far more data than there is room for at once. */
static void
replay_in_parts(Node *node)
{
	Reply reply;

	for (int i = 0; i < 60; i++)
	{
		append_large(node, "k", 200000, 0);
		if (i % 2 == 1)
		{
			EntryCompact compact = {.revision = i + 2};

			(void) append(node, ENTRY_COMPACT, ++node->index, &compact, sizeof(compact), 0,
						  node->shm->incarnation + 1);
		}
	}
	/* Applies up to a checkpoint.  The pages that it reaches are held until the next one. */
	commit(node);
	assert_int_equal(applier_step(node->applier), RUSD_OK);
	atomic_fetch_add(&node->shm->requests->root_wanted, 1);
	assert_int_equal(applier_step(node->applier), RUSD_OK);
	atomic_store(&node->shm->positions->durable_root, node->shm->checkpoint_root->root.number);
	assert_in_range(apply_up_to(node, node->index), 1, 100);
	/* Checks that no entry was lost and none applied twice. */
	(void) append_put(node, "a", "1", 0, node->shm->incarnation);
	commit(node);
	(void) apply_up_to(node, node->index);
	assert_true(reply_take(&node->backend, &reply));
	assert_int_equal(reply.revision, 62);
	node_destroy(node);
}

static void
test_replay_waits_for_frames(void **state)
{
	(void) state;
	replay_in_parts(node_create_sized(300, 16 * 1024 * 1024));
}

/* A long replay is one batch, but for its last entries. */
static void
test_long_replay(void **state)
{
	Node *node = node_create_sized(4000, 16 * 1024 * 1024);
	char key[16];
	RootState root;

	(void) state;
	for (int i = 0; i < 20000; i++)
	{
		(void) snprintf(key, sizeof(key), "key%d", i * 7 % 20000);
		(void) append_put(node, key, "1", 0, node->shm->incarnation + 1);
	}
	node->shm->recovered->hard_state.commit_index = node->index;
	commit(node);
	assert_int_equal(applier_step(node->applier), RUSD_OK);
	assert_int_equal(atomic_load(&node->shm->positions->applied_index), 15000);
	assert_int_equal(applier_step(node->applier), RUSD_OK);
	assert_int_equal(atomic_load(&node->shm->positions->applied_index), 15512);
	settle(node);
	shm_root_read(node->shm, &root);
	assert_int_equal(root.revision, 20001);
	node_destroy(node);
}

/* A checkpoint with more pages than the disk has room for would fail, and without one the log could not go on. */
static void
test_replay_waits_for_blocks(void **state)
{
	Node *node = node_create_sized(4000, 16 * 1024 * 1024);

	(void) state;
	atomic_store(&node->shm->requests->data_blocks, 300);
	replay_in_parts(node);
}

/*
 * [applier-6]: puts that keep a value have reserved frames for a small one.  When they are applied,
 * the value is large.
 */
static void
test_kept_values_wait_for_frames(void **state)
{
	Node *node = node_create_sized(350, 16 * 1024 * 1024);
	uint64_t position;
	uint64_t kept;

	(void) state;
	append_large(node, "k", 1, 0);
	append_large(node, "k", 400000, 0);
	for (int i = 0; i < 4; i++)
		append_large(node, "k", 0, OP_IGNORE_VALUE);
	commit(node);
	assert_int_equal(apply_up_to(node, node->index), 0);
	finish_checkpoint(node);
	/* The next put does not fit.  A compaction that was applied before it makes room. */
	(void) append(node, ENTRY_COMPACT, ++node->index, &(EntryCompact){.revision = 7},
				  sizeof(EntryCompact), 0, node->shm->incarnation + 1);
	position = atomic_load(&node->shm->positions->appended);
	kept = node->index;
	for (int i = 0; i < 3; i++)
		append_large(node, "k", 0, OP_IGNORE_VALUE);
	commit(node);
	settle(node);
	assert_in_range(atomic_load(&node->shm->positions->applied_index), kept, kept + 2);
	/* The entry that waits must stay in the WAL buffers. */
	assert_in_range(atomic_load(&node->shm->positions->applied_position), position - 4096,
					atomic_load(&node->shm->positions->appended) - 1);
	assert_in_range(apply_up_to(node, node->index), 1, 10);
	node_destroy(node);
}

/*
 * The estimate is an upper bound.  If nothing is left to wait for, the applier tries the entry, and
 * it fits.
 */
static void
test_nothing_to_wait_for(void **state)
{
	Node *node = node_create_sized(300, 16 * 1024 * 1024);
	int i;

	(void) state;
	for (i = 0; pages_free(node) > 12; i++)
	{
		char key[16];

		(void) snprintf(key, sizeof(key), "key%d", i);
		append_large(node, key, 7000, 0);
		commit(node);
		(void) apply_up_to(node, node->index);
		finish_checkpoint(node);
		atomic_store(&node->shm->requests->pages_wanted, 299);
		settle(node);
		atomic_store(&node->shm->requests->pages_wanted, 0);
	}
	(void) append_put(node, "key0", "small", 0, node->shm->incarnation + 1);
	commit(node);
	(void) apply_up_to(node, node->index);
	node_destroy(node);
}

/*
 * If a checkpoint would give nothing back, the applier asks for none, however many frames are
 * wanted.
 */
static void
test_no_needless_checkpoints(void **state)
{
	Node *node = node_create();
	uint64_t wanted;

	(void) state;
	(void) append_put(node, "a", "1", 0, node->shm->incarnation + 1);
	(void) append_put(node, "a", "2", 0, node->shm->incarnation + 1);
	commit(node);
	settle(node);
	atomic_store(&node->shm->requests->pages_wanted, 4000);
	settle(node);
	finish_checkpoint(node);
	settle(node);
	wanted = checkpoints_wanted(node);
	for (int i = 0; i < 5; i++)
	{
		finish_checkpoint(node);
		settle(node);
	}
	assert_int_equal(checkpoints_wanted(node), wanted);
	node_destroy(node);
}

static uint64_t
name_of(const Node *node)
{
	return (uint64_t) node->slot << 32 | node->generation;
}

static void
pass_time(Node *node, int seconds)
{
	for (int i = 0; i < 10 * seconds; i++)
	{
		node->now_ns += UINT64_C(100000000);
		settle(node);
	}
}

/*
 * [applier-7]: if frames are wanted, the applier names the process that has held them for seconds.
 * It names nobody else, and nobody while there is room.
 */
static void
test_holders_are_named(void **state)
{
	Node *node = node_create();
	BackendArea *area = node->shm->areas[node->slot];
	_Atomic uint64_t *named = &node->shm->requests->backend_to_kill;
	uint32_t other;
	RootState root;

	(void) state;
	assert_true(slot_allocate(node->shm, &other));
	area_set_pin(area, 3, 1);
	for (int i = 0; i < 5; i++)
	{
		(void) append_put(node, "a", "1", 0, node->shm->incarnation + 1);
		commit(node);
		settle(node);
	}
	shm_root_read(node->shm, &root);
	area_set_pin(node->shm->areas[other], 0, root.number);
	pass_time(node, 20);
	assert_int_equal(atomic_load(named), 0);
	atomic_store(&node->shm->requests->pages_wanted, 4000);
	settle(node);
	/* A reader has some time to let go of a snapshot that was ended. */
	pass_time(node, 2);
	assert_int_equal(atomic_load(named), 0);
	pass_time(node, 7);
	assert_int_equal(atomic_load(named), name_of(node));
	/* The process is killed, so nobody is named any more. */
	slot_mark_dead(node->shm, node->slot);
	settle(node);
	assert_int_equal(atomic_load(named), 0);
	node_destroy(node);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_put),
		cmocka_unit_test(test_hibernation),
		cmocka_unit_test(test_identities),
		cmocka_unit_test(test_many),
		cmocka_unit_test(test_waiters),
		cmocka_unit_test(test_waiter_with_a_lost_mark),
		cmocka_unit_test(test_watches),
		cmocka_unit_test(test_hand_over),
		cmocka_unit_test(test_physical_compaction),
		cmocka_unit_test(test_compaction_and_watches),
		cmocka_unit_test(test_compaction_and_holds),
		cmocka_unit_test(test_compaction_is_asked_for),
		cmocka_unit_test(test_defragment),
		cmocka_unit_test(test_defragment_without_room),
		cmocka_unit_test(test_gap),
		cmocka_unit_test(test_replay_waits_for_frames),
		cmocka_unit_test(test_long_replay),
		cmocka_unit_test(test_replay_waits_for_blocks),
		cmocka_unit_test(test_kept_values_wait_for_frames),
		cmocka_unit_test(test_nothing_to_wait_for),
		cmocka_unit_test(test_no_needless_checkpoints),
		cmocka_unit_test(test_holders_are_named),
	};

	return cmocka_run_group_tests_name("applier", tests, NULL, NULL);
}
