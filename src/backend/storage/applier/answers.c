/*
 * answers.c
 *	  Sends answers to backends, and wakes processes that wait for the applied index.  Process
 *	  applier.
 *
 * An answer must not arrive before its result is visible.  So the order is: root, applied index,
 * answers [applier-1].
 *
 * src/backend/storage/applier/answers.c
 */
#include "rusd.h"

#include "applier_int.h"
#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/array.h"
#include "storage/wal/recovery.h"

bool
request_is_ours(const Applier *applier, const RequestId *id)
{
	const Shm *shm = applier->shm;

	return id->member_id == shm->recovered->member_id && id->incarnation == shm->incarnation &&
		   id->slot >= PROC_ESSENTIAL_COUNT && id->slot < shm->layout.slot_count &&
		   slot_is_live(shm, id->slot, id->generation);
}

void
later_add(Applier *applier, uint32_t slot, const Reply *reply, int64_t compaction)
{
	Check(array_reserve(applier->later, applier->later_capacity, applier->later_count + 1));
	applier->later[applier->later_count++] =
		(Later){.slot = slot, .compaction = compaction, .reply = *reply};
}

/*
 * Asks raft for the alarm if a write of another member has exceeded the quota (QUOTA-6).  For a
 * write of this member, the backend asks for it.  Entries that are applied again after a restart
 * raise no alarm, because an administrator may have lifted the alarm since.
 */
static void
want_alarm(const Applier *applier)
{
	const Shm *shm = applier->shm;
	uint64_t index = store_root(applier->store)->applied_index;

	if (index > shm->recovered->last_index)
		atomic_store_explicit(&shm->requests->over_quota, index, memory_order_release);
}

void
answer_add(Applier *applier, const EntryHeader *header, const ApplyResult *result, uint64_t took_ns,
		   uint64_t examined_bytes)
{
	Reply reply = {.sequence = header->id.sequence,
				   .generation = header->id.generation,
				   .status = (uint32_t) result->status,
				   .revision = result->revision,
				   .value = result->value,
				   .position = (uint32_t) applier->log_position,
				   .apply_ns = (uint32_t) Min(took_ns, UINT32_MAX),
				   .examined_bytes = (uint32_t) Min(examined_bytes, UINT32_MAX)};

	if (!request_is_ours(applier, &header->id))
	{
		if (unlikely(result->over_quota))
			want_alarm(applier);
		return;
	}
	if (result->changed)
		reply.flags |= REPLY_CHANGED;
	if (result->over_quota)
		reply.flags |= REPLY_OVER_QUOTA;
	if (result->deferred)
	{
		later_add(applier, header->id.slot, &reply, (int64_t) result->value);
		return;
	}
	applier->answers[applier->answer_count++] = (Answer){.slot = header->id.slot, .reply = reply};
}

void
answers_send(Applier *applier)
{
	const RootState *root = store_root(applier->store);
	LatchBatch batch = {0};

	for (uint32_t i = 0; i < applier->answer_count; i++)
	{
		Answer *answer = &applier->answers[i];

		answer->reply.root = root->number;
		reply_send(&applier->replies, applier->shm, applier->shm->applier_replies, answer->slot,
				   &answer->reply);
	}
	/*
	 * Answers to the same slot usually follow each other, so one wake is enough for several
	 * answers.
	 */
	for (uint32_t i = 0; i < applier->answer_count; i++)
	{
		if (i == 0 || applier->answers[i].slot != applier->answers[i - 1].slot)
			latch_batch_set(&batch, &applier->shm->latches[applier->answers[i].slot]);
	}
	latch_batch_wake(&batch);
	applier->answer_count = 0;
}

bool
later_waits(const Applier *applier)
{
	for (uint32_t i = 0; i < applier->later_count; i++)
	{
		if (!applier->later[i].dropped)
			return true;
	}
	return false;
}

void
later_fail(Applier *applier, Status status)
{
	for (uint32_t i = 0; i < applier->later_count; i++)
		if (applier->later[i].compaction == INT64_MAX)
			applier->later[i].reply.status = (uint32_t) status;
}

void
later_send(Applier *applier, int64_t done)
{
	const RootState *root = store_root(applier->store);
	uint32_t kept = 0;

	for (uint32_t i = 0; i < applier->later_count; i++)
	{
		Later *later = &applier->later[i];
		bool is_compaction = later->compaction != INT64_MAX;
		bool due = done == INT64_MAX ? !is_compaction : is_compaction && later->compaction <= done;

		if (later->dropped)
			continue;
		if (!due)
		{
			applier->later[kept++] = *later;
			continue;
		}
		later->reply.root = root->number;
		reply_send(&applier->replies, applier->shm, applier->shm->applier_replies, later->slot,
				   &later->reply);
		reply_wake(applier->shm, later->slot);
	}
	applier->later_count = kept;
}

static void
drop_slot(void *arg, uint32_t slot)
{
	Applier *applier = arg;

	for (uint32_t i = 0; i < applier->later_count; i++)
		applier->later[i].dropped |= applier->later[i].slot == slot;
	interests_forget_slot(applier->interests, slot);
	locks_forget_slot(applier->shm, slot);
	deletes_forget_slot(applier, slot);
}

void
slots_forget_dead(Applier *applier)
{
	slot_acknowledge_dead(applier->shm, applier->shm->applier_acks, &applier->deaths_seen,
						  drop_slot, applier);
}

static void
wake_if_reached(Applier *applier, uint32_t slot, uint64_t applied, LatchBatch *batch)
{
	Shm *shm = applier->shm;
	uint64_t wanted;

	if (slot >= shm->layout.slot_count ||
		atomic_load_explicit(&shm->heads[slot].state, memory_order_relaxed) != SLOT_LIVE)
		return;
	wanted = atomic_load_explicit(&shm->areas[slot]->applied_wanted, memory_order_seq_cst);
	if (wanted == 0)
		return;
	if (wanted <= applied)
		latch_batch_set(batch, &shm->latches[slot]);
	else
		marks_set(shm->applied_marks, slot);
}

/*
 * A waiter sets its mark, and then reads the applied index again.  The applier stores the index,
 * and then reads the marks.  All these accesses are sequentially consistent.  So the waiter sees
 * the new index, or the applier sees the mark.
 */
void
waiters_wake(Applier *applier, bool sweeps)
{
	Shm *shm = applier->shm;
	uint64_t applied = atomic_load_explicit(&shm->positions->applied_index, memory_order_relaxed);
	uint64_t marked[MARK_WORDS];
	LatchBatch batch = {0};
	uint32_t words = 0;
	uint32_t word = 0;
	uint64_t bits;

	atomic_thread_fence(memory_order_seq_cst);
	memset(marked, 0, sizeof(marked));
	for (; marks_take(shm->applied_marks, &word, &bits); word++)
	{
		marked[word] = bits;
		words = word + 1;
	}
	for (word = 0; word < words; word++)
	{
		for (bits = marked[word]; bits != 0; bits &= bits - 1)
			wake_if_reached(applier, word * 64 + (uint32_t) __builtin_ctzll(bits), applied, &batch);
	}
	for (uint32_t slot; sweeps && (slot = sweep_next(&applier->sweep, shm)) < MAX_SLOTS;)
		wake_if_reached(applier, slot, applied, &batch);
	latch_batch_wake(&batch);
}
