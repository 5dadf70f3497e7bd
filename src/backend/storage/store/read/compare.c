/*
 * compare.c
 *	  Evaluates the compares of a transaction (TXN-20 to TXN-25).
 *
 * The applier does so to choose the branch.  Backends do so afterwards, to find out which branch
 * was chosen.  Both look at the view before the transaction, so they get the same answer whatever
 * the transaction has changed.
 *
 * src/backend/storage/store/read/compare.c
 */
#include "rusd.h"

#include "../reading.h"

/* The numbers are those of etcd's enums. */
enum
{
	TARGET_VERSION,
	TARGET_CREATE,
	TARGET_MOD,
	TARGET_VALUE,
	TARGET_LEASE
};

enum
{
	RESULT_EQUAL,
	RESULT_GREATER,
	RESULT_LESS,
	RESULT_NOT_EQUAL
};

static bool
result_holds(uint32_t result, int order)
{
	switch (result)
	{
		case RESULT_EQUAL:
			return order == 0;
		case RESULT_GREATER:
			return order > 0;
		case RESULT_LESS:
			return order < 0;
		case RESULT_NOT_EQUAL:
			return order != 0;
		default:
			return true; /* a compare with an unknown `result` always holds (TXN-21) */
	}
}

static int
compare_numbers(int64_t a, int64_t b)
{
	return a < b ? -1 : a > b;
}

static bool
tests_equality(const Op *compare)
{
	uint32_t result = compare->header->target >> 8;

	return result == RESULT_EQUAL || result == RESULT_NOT_EQUAL;
}

uint64_t
compare_decoded_max(const Op *compare)
{
	if ((compare->header->target & 0xff) != TARGET_VALUE)
		return 0;
	return tests_equality(compare) ? compare->value.length
								   : AlignUp(compare->value.length, FRAME_BYTES);
}

/* Decodes nothing if the lengths decide.  Otherwise the decoding counts against *left. */
static Status
compare_compressed(PageAccess *access, const Op *compare, const RangeItem *item, uint64_t *left,
				   int *order)
{
	uint64_t work = access->work;
	Status status = RUSD_OK;

	if (tests_equality(compare) && item->value_length != compare->value.length)
		*order = 1;
	else
		status = compare_value(access, item, compare->value, order);
	limit_spend(left, access->work - work);
	return status;
}

/*
 * `item` is the version of the key that is compared.  It is NULL if the key does not exist
 * (TXN-23).
 */
static Status
compare_item(PageAccess *access, const Op *compare, const RangeItem *item, uint64_t *left,
			 bool *holds)
{
	static const RangeItem missing;
	uint32_t target = compare->header->target & 0xff;
	uint32_t result = compare->header->target >> 8;
	int64_t operand = compare->header->number;
	int order = 0; /* an unknown target compares as equal (TXN-21) */
	Status status = RUSD_OK;

	if (item == NULL && target == TARGET_VALUE)
	{
		*holds = false;
		return RUSD_OK;
	}
	if (item == NULL)
		item = &missing;
	switch (target)
	{
		case TARGET_VERSION:
			order = compare_numbers(item->version, operand);
			break;
		case TARGET_CREATE:
			order = compare_numbers(item->create_revision, operand);
			break;
		case TARGET_MOD:
			order = compare_numbers(item->mod_revision, operand);
			break;
		case TARGET_LEASE:
			order = compare_numbers(item->lease, operand);
			break;
		case TARGET_VALUE:
			status = item->is_compressed ? compare_compressed(access, compare, item, left, &order)
										 : compare_value(access, item, compare->value, &order);
			break;
		default:
			break;
	}
	*holds = result_holds(result, order);
	return status;
}

/* A compare over an interval, which may take several calls. */
struct IntervalCompare
{
	bool is_walking;
	bool any;
	RangeWalk walk;
};

/* The compare must hold for each key.  An empty interval counts as a missing key (TXN-24). */
static Status
compare_interval(IntervalCompare *state, const Snapshot *snapshot, const Op *compare,
				 int64_t view_main, uint64_t *left, bool *holds)
{
	RangeItem item;
	Status status = RUSD_OK;

	if (!state->is_walking)
	{
		walk_begin(&state->walk, snapshot, compare->key, compare->range_end, view_main, 0,
				   view_is_newest(snapshot, view_main), false);
		state->any = false;
	}
	state->walk.left = left;
	*holds = true;
	while (*holds && (status = walk_next_item(&state->walk, &item)) == RUSD_OK)
	{
		state->any = true;
		limit_spend(left, Min(item.value_length, compare->value.length) / BYTES_PER_LOOK);
		status = compare_item(snapshot->access, compare, &item, left, holds);
		if (status != RUSD_OK)
			return status;
	}
	state->is_walking = status == RUSD_AGAIN;
	if (status != RUSD_END)
		return status;
	return state->any ? RUSD_OK : compare_item(snapshot->access, compare, NULL, left, holds);
}

static Status
compare_key(const Snapshot *snapshot, const Op *compare, int64_t view_main, uint64_t *left,
			bool *holds)
{
	RangeItem item;
	Status status = range_get(snapshot, compare->key, view_main, 0, &item);

	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	return compare_item(snapshot->access, compare, status == RUSD_OK ? &item : NULL, left, holds);
}

Status
store_compare(const Snapshot *snapshot, const uint8_t *ops, const Op *txn, int64_t view_main,
			  bool *holds)
{
	uint32_t offset = txn->next;
	IntervalCompare interval;

	interval.is_walking = false;
	*holds = true;
	for (uint32_t i = 0; i < txn->header->target && *holds; i++)
	{
		Op compare;
		Status status;

		op_at(ops, offset, &compare);
		status = compare.range_end.length == 0
					 ? compare_key(snapshot, &compare, view_main, NULL, holds)
					 : compare_interval(&interval, snapshot, &compare, view_main, NULL, holds);
		if (status != RUSD_OK)
			return status;
		offset = compare.next;
	}
	return RUSD_OK;
}

/* ==== in slices, for backends ==== */

bool
program_compares_ranges(Bytes program)
{
	Op op;

	for (uint32_t offset = 0; offset < program.length; offset = op.next)
	{
		op_at(program.data, offset, &op);
		if (op.header->kind == OP_COMPARE && op.range_end.length > 0)
			return true;
	}
	return false;
}

Status
branches_begin(Branches *branches, Arena *arena, Bytes program)
{
	*branches = (Branches){.arena = arena,
						   .program = program,
						   .holds = arena_alloc(arena, program.length / sizeof(OpHeader))};
	return branches->holds == NULL ? RUSD_MEMORY_EXCEEDED : RUSD_OK;
}

void
branches_restart(Branches *branches)
{
	branches->offset = branches->count = 0;
	if (branches->interval != NULL)
		branches->interval->is_walking = false;
}

static Status
branches_compare(Branches *branches, const Snapshot *snapshot, const Op *compare, int64_t view_main,
				 uint64_t *left, bool *holds)
{
	if (limit_is_spent(left))
		return RUSD_AGAIN;
	limit_spend(left, KEYS_PER_LOOKUP);
	if (compare->range_end.length == 0)
		return compare_key(snapshot, compare, view_main, left, holds);
	if (branches->interval == NULL)
		branches->interval = arena_zalloc(branches->arena, sizeof(*branches->interval));
	if (branches->interval == NULL)
		return RUSD_MEMORY_EXCEEDED;
	return compare_interval(branches->interval, snapshot, compare, view_main, left, holds);
}

Status
branches_choose(Branches *branches, const Snapshot *snapshot, int64_t view_main, uint64_t *left)
{
	while (branches->offset < branches->program.length)
	{
		bool holds = true;
		Op op;

		op_at(branches->program.data, branches->offset, &op);
		if (op.header->kind == OP_TXN)
		{
			if (branches->count < branches->given && op.header->target > 0)
				holds = (branches->given_bits >> branches->count & 1) != 0;
			branches->holds[branches->count++] = holds;
			branches->else_offset = (uint32_t) op.header->number;
		}
		else if (op.header->kind == OP_COMPARE && branches->count > branches->given)
		{
			Status status = branches_compare(branches, snapshot, &op, view_main, left, &holds);

			if (status != RUSD_OK)
				return status;
			branches->holds[branches->count - 1] = holds;
		}
		else if (op.header->kind == OP_JUMP)
			op.next = (uint32_t) op.header->number;
		branches->offset = holds ? op.next : branches->else_offset;
	}
	return RUSD_OK;
}
