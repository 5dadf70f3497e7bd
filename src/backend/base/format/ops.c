/*
 * ops.c
 *	  Encodes the operations of an entry, and checks whether they can be executed safely.
 *
 * The functions are pure.  Any process and the tools may call them.  The check takes time linear in
 * the length, without recursion and without allocation.  It follows nested transactions with a
 * stack of fixed size.  A nested transaction is an operation of its parent, so the depth is limited
 * by --max-txn-ops.  ENTRY_DEPTH_MAX is far above the usual values of that parameter.
 *
 * src/backend/base/format/ops.c
 */
#include "rusd.h"

#include "base/format/entry.h"

/* A transaction that the walk has entered and not yet left. */
typedef struct Frame
{
	/* Where the current branch ends.  The first branch ends where the else branch begins. */
	uint32_t branch_end;
	uint32_t is_else;
} Frame;

typedef struct Walk
{
	const uint8_t *ops;
	uint32_t length;
	uint32_t offset;
	uint32_t depth;
	Frame frames[ENTRY_DEPTH_MAX];
} Walk;

uint32_t
op_encode(uint8_t *buffer, const OpHeader *template, Bytes key, Bytes range_end, Bytes value)
{
	uint64_t used = sizeof(OpHeader) + key.length + range_end.length + value.length;
	uint64_t length = AlignUp(used, 8);
	OpHeader header = *template;
	uint8_t *next;

	Check(length <= INT32_MAX);
	if (buffer == NULL)
		return (uint32_t) length;
	header.length = (uint32_t) length;
	header.key_length = (uint32_t) key.length;
	header.end_length = (uint32_t) range_end.length;
	header.value_length = (uint32_t) value.length;
	memcpy(buffer, &header, sizeof(header));
	next = buffer + sizeof(header);
	if (key.length > 0)
		memcpy(next, key.data, key.length);
	next += key.length;
	if (range_end.length > 0)
		memcpy(next, range_end.data, range_end.length);
	next += range_end.length;
	if (value.length > 0)
		memcpy(next, value.data, value.length);
	memset(buffer + used, 0, length - used);
	return (uint32_t) length;
}

static bool
op_is_sound(const uint8_t *ops, uint32_t offset, uint32_t length)
{
	const OpHeader *header = (const OpHeader *) (const void *) (ops + offset);
	uint64_t used = sizeof(OpHeader);

	if (length - offset < sizeof(OpHeader))
		return false;
	used += (uint64_t) header->key_length + header->end_length + header->value_length;
	if (header->length > length - offset || header->length != AlignUp(used, 8))
		return false;
	if (header->kind < OP_PUT || header->kind > OP_JUMP)
		return false;
	return (header->flags & ~(OP_IGNORE_VALUE | OP_IGNORE_LEASE | OP_PREV_KV)) == 0;
}

static uint32_t
branch_end(const Walk *walk)
{
	return walk->depth > 0 ? walk->frames[walk->depth - 1].branch_end : walk->length;
}

/* Checks the compares, and begins the branch that is executed if they hold. */
static bool
enter_transaction(Walk *walk, const OpHeader *header)
{
	uint32_t around = branch_end(walk);

	if (walk->depth == ENTRY_DEPTH_MAX)
		return false;
	for (uint32_t i = 0; i < header->target; i++)
	{
		const OpHeader *compare = (const OpHeader *) (const void *) (walk->ops + walk->offset);

		if (walk->offset >= around || !op_is_sound(walk->ops, walk->offset, around) ||
			compare->kind != OP_COMPARE)
			return false;
		walk->offset += compare->length;
	}
	if (header->number < (int64_t) walk->offset || header->number > (int64_t) around)
		return false;
	walk->frames[walk->depth++] = (Frame){.branch_end = (uint32_t) header->number};
	return true;
}

/* An OP_JUMP must be the last operation of the first branch, and lead to the end of the second. */
static bool
leave_branch(Walk *walk, const OpHeader *jump)
{
	Frame *frame;
	uint32_t around;

	if (walk->depth == 0)
		return false;
	frame = &walk->frames[walk->depth - 1];
	around = walk->depth > 1 ? walk->frames[walk->depth - 2].branch_end : walk->length;
	if (frame->is_else || walk->offset != frame->branch_end)
		return false;
	if (jump->number < (int64_t) walk->offset || jump->number > (int64_t) around)
		return false;
	frame->is_else = true;
	frame->branch_end = (uint32_t) jump->number;
	return true;
}

/*
 * A branch must end between two operations, and within the branch around it.  This makes sure that
 * every jump leads forward, to an operation or to the end, so that the execution cannot hang.
 */
static bool
transaction_is_sound(const uint8_t *ops, uint32_t length)
{
	Walk walk;

	walk.ops = ops;
	walk.length = length;
	walk.offset = 0;
	walk.depth = 0;
	while (walk.offset < length)
	{
		const OpHeader *header = (const OpHeader *) (const void *) (ops + walk.offset);

		/* The entry must be a single transaction, but something follows it. */
		if (walk.depth == 0 && walk.offset > 0)
			return false;
		if (!op_is_sound(ops, walk.offset, length))
			return false;
		walk.offset += header->length;
		if (walk.depth > 0 && walk.offset > branch_end(&walk))
			return false;
		if (header->kind == OP_COMPARE)
			/* compares must come first, and enter_transaction() has already skipped them */
			return false;
		if (header->kind == OP_TXN && !enter_transaction(&walk, header))
			return false;
		if (header->kind == OP_JUMP && !leave_branch(&walk, header))
			return false;
		/*
		 * Without an OP_JUMP there is no second branch, and the transaction ends with the first
		 * one.
		 */
		while (walk.depth > 0 && walk.offset == walk.frames[walk.depth - 1].branch_end)
			walk.depth--;
	}
	return walk.depth == 0;
}

bool
ops_are_sound(const uint8_t *ops, uint32_t length, OpKind first)
{
	const OpHeader *header = (const OpHeader *) (const void *) ops;

	if (!op_is_sound(ops, 0, length) || header->kind != first)
		return false;
	return first == OP_TXN ? transaction_is_sound(ops, length) : header->length == length;
}

bool
ops_have_put(const uint8_t *ops, uint32_t length)
{
	Op op;

	for (uint32_t offset = 0; offset < length; offset = op.next)
	{
		op_at(ops, offset, &op);
		if (op.header->kind == OP_PUT)
			return true;
	}
	return false;
}
