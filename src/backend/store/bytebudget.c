/*
 * bytebudget.c
 *	  Checks puts against the byte budgets of their prefixes.
 *
 * A backend checks first, to keep rejected writes out of the WAL.  The applier checks again, and so
 * counts the writes that were in flight on any member.  The result must therefore depend only on
 * replicated state [store-5] [store-14], and changing a rule here needs a new feature level.
 *
 * Like the quota, a budget has a reserve in which locks and elections continue (full.c).
 *
 * src/backend/store/bytebudget.c
 */
#include "rusd.h"

#include "store/usage.h"
#include "store_int.h"

/* What a new key takes besides its key and value: revisions, lease and lengths. */
#define KEY_OVERHEAD 32
/* A timestamp or counter varies the length of a heartbeat by less than this. */
#define HEARTBEAT_JITTER 32
/* The longest value with which a deleted key can return in the reserve. */
#define RECREATED_MAX 4096
#define RESERVE_DIVISOR 4
#define RESERVE_MIN 4096

bool
budgets_cover(const Shm *shm, const EntryBody *body)
{
	BudgetState budget;
	uint64_t id;
	Op op;

	if (body->kind != ENTRY_PUT && body->kind != ENTRY_TXN)
		return false;
	for (uint32_t offset = 0; offset < body->length; offset = op.next)
	{
		op_at(body->data, offset, &op);
		if (op.header->kind == OP_PUT && budget_of_key(shm, op.key, &budget, &id))
			return true;
	}
	return false;
}

/* Adds `growth` to the size of the prefix, and returns the sum in *bytes. */
static Status
tally_add(const Snapshot *snapshot, BudgetTally *tally, const BudgetState *budget, uint64_t id,
		  uint64_t growth, uint64_t *bytes)
{
	uint32_t i = 0;

	while (i < tally->count && tally->ids[i] != id)
		i++;
	/* Only in a backend, while budgets are changing. */
	if (i == BUDGETS_MAX)
		return RUSD_AGAIN;
	if (i == tally->count)
	{
		UsageSize size;
		Status status = usage_live(snapshot, (Bytes){budget->name, budget->length}, &size);

		if (status != RUSD_OK)
			return status;
		tally->ids[i] = id;
		tally->bytes[i] = size.live_bytes;
		tally->count++;
	}
	tally->bytes[i] += growth;
	*bytes = tally->bytes[i];
	return RUSD_OK;
}

/* Compares with the oldest readable version too, so that small steps do not add up. */
static Status
check_heartbeat(const Snapshot *snapshot, const Op *op, const RangeItem *current)
{
	int64_t revision = Max(snapshot->root.compacted, current->create_revision);
	RangeItem oldest = *current;
	Status status = RUSD_OK;

	if (revision < current->mod_revision)
		status = range_get(snapshot, op->key, revision + 1, 0, &oldest);
	if (status == RUSD_OK &&
		op->value.length >= Min(oldest.value_length, current->value_length) + HEARTBEAT_JITTER)
		return RUSD_BUDGET_EXCEEDED;
	return status;
}

static bool
fits_reserve(const BudgetState *budget, uint64_t bytes)
{
	uint64_t limit = budget->limits[BUDGET_BYTES];
	uint64_t baseline = budget->limits[BUDGET_BASELINE];

	Assert(bytes > limit);
	return bytes <=
		   (baseline == BUDGET_NONE ? limit : baseline) + Max(limit / RESERVE_DIVISOR, RESERVE_MIN);
}

/* Checks a put that exceeds a budget.  `current` is NULL if the key does not exist. */
static Status
check_excess(const Snapshot *snapshot, const Op *op, bool compares, const RangeItem *current,
			 bool in_reserve)
{
	FullVerdict verdict = FULL_REFUSES;
	Status status = RUSD_OK;

	if (in_reserve && op->value.length <= RECREATED_MAX)
		status = current == NULL ? full_judge_put(snapshot, op, compares, &verdict)
								 : full_judge_new(snapshot, op, compares, &verdict);
	if (status != RUSD_OK || verdict != FULL_REFUSES)
		return status;
	return current == NULL ? RUSD_BUDGET_EXCEEDED : check_heartbeat(snapshot, op, current);
}

Status
budgets_charge(const Snapshot *snapshot, const Op *op, bool compares, BudgetTally *tally,
			   BudgetState *budget)
{
	const Shm *shm = snapshot->access->shm;
	const RangeItem *current = NULL;
	uint64_t growth = op->key.length + op->value.length + KEY_OVERHEAD;
	uint64_t id;
	RangeItem item;
	Status status;

	if ((op->header->flags & OP_IGNORE_VALUE) != 0 || !budget_of_key(shm, op->key, budget, &id))
		return RUSD_OK;
	status = range_get(snapshot, op->key, INT64_MAX, 0, &item);
	if (status != RUSD_NOT_FOUND)
	{
		if (status != RUSD_OK || op->value.length <= item.value_length)
			return status;
		current = &item;
		growth = op->value.length - item.value_length;
	}
	/* Nested budgets all apply, from the longest prefix to the shortest. */
	do
	{
		uint64_t bytes = 0;

		status = tally_add(snapshot, tally, budget, id, growth, &bytes);
		if (status == RUSD_OK && bytes > budget->limits[BUDGET_BYTES])
			status = check_excess(snapshot, op, compares, current, fits_reserve(budget, bytes));
	} while (status == RUSD_OK &&
			 budget_of_key(shm, (Bytes){op->key.data, budget->length - 1}, budget, &id));
	return status;
}
