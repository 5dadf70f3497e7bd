/*
 * kvrequest.c
 *	  What requests about keys say: their checks, and what becomes of them in the log.
 *
 * src/backend/api/services/kvrequest.c
 */
#include "rusd.h"

#include "api/rpc/wire.h"
#include "api/services/kvrequest.h"

/* ==== ranges, puts and deletions ==== */

/*
 * These functions use nothing but the request.  It may come from a client, or be an operation of a
 * transaction.  They run in backends.
 */

#define TAG_KVS WIRE_TAG(2, WIRE_BYTES)
/* Bytes that the quota counts for a put, in addition to its key and value (QUOTA-3). */
#define PUT_COST 256

/* ---- Range ---- */

Status
range_check(const Etcdserverpb__RangeRequest *range)
{
	if (range->key.len == 0)
		return RUSD_EMPTY_KEY;
	if ((uint32_t) range->sort_order > SORT_DESCEND || (uint32_t) range->sort_target > SORT_VALUE)
		return RUSD_INVALID_SORT_OPTION;
	return RUSD_OK;
}

void
range_spec(const Etcdserverpb__RangeRequest *range, int64_t view_main, uint64_t view_sub,
		   RangeSpec *spec)
{
	*spec = (RangeSpec){.key = bytes_of_data(range->key),
						.range_end = bytes_of_data(range->range_end),
						.view_main = view_main,
						.view_sub = view_sub,
						.limit = range->limit,
						.order = (SortOrder) range->sort_order,
						.target = (SortTarget) range->sort_target,
						.keys_only = range->keys_only,
						.count_only = range->count_only,
						.min_mod = range->min_mod_revision,
						.max_mod = range->max_mod_revision,
						.min_create = range->min_create_revision,
						.max_create = range->max_create_revision,
						.field_tag = TAG_KVS};
}

uint8_t *
range_put_tail(uint8_t *at, bool more, int64_t count)
{
	at = put_varint_field(at, 3, more);
	return put_varint_field(at, 4, (uint64_t) count);
}

/* ---- Put ---- */

Status
put_check(const Etcdserverpb__PutRequest *put)
{
	if (put->key.len == 0)
		return RUSD_EMPTY_KEY;
	if (put->ignore_value && put->value.len != 0)
		return RUSD_VALUE_PROVIDED;
	if (put->ignore_lease && put->lease != 0)
		return RUSD_LEASE_PROVIDED;
	return RUSD_OK;
}

OpHeader
put_op(const Etcdserverpb__PutRequest *put)
{
	return (OpHeader){.kind = OP_PUT,
					  .flags = (uint16_t) ((put->ignore_value ? OP_IGNORE_VALUE : 0) |
										   (put->ignore_lease ? OP_IGNORE_LEASE : 0) |
										   (put->prev_kv ? OP_PREV_KV : 0)),
					  .number = put->lease};
}

/* ---- DeleteRange ---- */

Status
delete_check(const Etcdserverpb__DeleteRangeRequest *request)
{
	return request->key.len == 0 ? RUSD_EMPTY_KEY : RUSD_OK;
}

OpHeader
delete_op(const Etcdserverpb__DeleteRangeRequest *request)
{
	return (OpHeader){.kind = OP_DELETE, .flags = request->prev_kv ? OP_PREV_KV : 0};
}

/* ---- what requests cost in the quota ---- */

uint64_t
quota_cost_put(const Etcdserverpb__PutRequest *put)
{
	return PUT_COST + put->key.len + put->value.len;
}

static uint64_t
cost_of_ops(Etcdserverpb__RequestOp *const *ops, size_t count)
{
	uint64_t cost = 0;
	size_t i;

	for (i = 0; i < count; i++)
		if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
			cost += quota_cost_put(ops[i]->request_put);
		else if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
			cost += quota_cost_txn(ops[i]->request_txn);
	return cost;
}

/* Recursive, because transactions can be nested.  The decoder limits the depth. */
uint64_t
quota_cost_txn(const Etcdserverpb__TxnRequest *txn)
{
	uint64_t success = cost_of_ops(txn->success, txn->n_success);
	uint64_t failure = cost_of_ops(txn->failure, txn->n_failure);

	return Max(success, failure);
}

/* ==== the structure of a transaction: TXN-2 to TXN-11 ==== */

/*
 * To find keys that are put twice, this file gathers the puts of each branch in one array, and the
 * deletes in another.  Each array is a series of sorted parts, called runs.  A branch has one run
 * in each array.  A nested transaction has its runs directly after those of the branch around it.
 * They are compared with the runs of that branch, and then merged into them with the help of a
 * spare array.
 *
 * Memory grows with the number of puts and deletes.  Time grows with this number times
 * --max-txn-ops: a key is merged again for each nested transaction that follows in the branches
 * around it, and these branches together have at most --max-txn-ops operations (TXN-3).  The
 * functions are recursive, because transactions can be nested.  The decoder limits the depth.  Runs
 * in backends.
 */

/* ---- structure ---- */

static Status check_node(const Etcdserverpb__TxnRequest *txn, int64_t max_ops);

static Status check_node(const Etcdserverpb__TxnRequest *txn, int64_t max_ops);

static Status
kvrequest_check_ops(Etcdserverpb__RequestOp *const *ops, size_t count, int64_t max_ops)
{
	Status status = RUSD_OK;

	for (size_t i = 0; i < count && status == RUSD_OK; i++)
		switch (ops[i]->request_case)
		{
			case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
				status = range_check(ops[i]->request_range);
				break;
			case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
				status = put_check(ops[i]->request_put);
				break;
			case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
				status = delete_check(ops[i]->request_delete_range);
				break;
			case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
				status = check_node(ops[i]->request_txn, max_ops);
				break;
			default:
				return RUSD_KEY_NOT_FOUND; /* the operation is empty (TXN-6) */
		}
	return status;
}

static Status
check_node(const Etcdserverpb__TxnRequest *txn, int64_t max_ops)
{
	size_t ops = Max(txn->n_compare, Max(txn->n_success, txn->n_failure));
	Status status;

	if ((int64_t) ops > max_ops)
		return RUSD_TOO_MANY_OPS;
	for (size_t i = 0; i < txn->n_compare; i++)
		if (txn->compare[i]->key.len == 0)
			return RUSD_EMPTY_KEY;
	status = kvrequest_check_ops(txn->success, txn->n_success, max_ops - (int64_t) ops);
	return status == RUSD_OK
			   ? kvrequest_check_ops(txn->failure, txn->n_failure, max_ops - (int64_t) ops)
			   : status;
}

/* ---- duplicate keys ---- */

/* The keys in [begin, end).  If end.data is NULL, the interval has only the key `begin`. */
typedef struct Interval
{
	Bytes begin;
	Bytes end;
} Interval;

/*
 * Each array consists of runs.  A run has the keys of one branch, in ascending order.  The newest
 * run is at the end of the array.
 */
typedef struct Gathered
{
	Bytes *puts;
	size_t put_count;
	Bytes *spare_puts;
	Interval *deletes;
	size_t delete_count;
	Interval *spare_deletes;
} Gathered;

static int
compare_puts(const void *a, const void *b)
{
	return compare_bytes(*(const Bytes *) a, *(const Bytes *) b);
}

static int
compare_intervals(const void *a, const void *b)
{
	return compare_bytes(((const Interval *) a)->begin, ((const Interval *) b)->begin);
}

/* Is `key` in the interval? */
static bool
interval_covers(const Interval *interval, Bytes key)
{
	if (compare_bytes(interval->begin, key) > 0)
		return false;
	if (interval->end.data == NULL)
		return compare_bytes(interval->begin, key) == 0;
	return compare_bytes(key, interval->end) < 0;
}

/*
 * Adds the interval `next` to a run, or unites it with the last interval of the run.  The run
 * begins at index `from` and ends before `count`.  Its intervals are sorted and do not overlap.
 * `next` must not begin before the last interval.  Returns the new end of the run.
 */
static size_t
append_interval(Interval *run, size_t from, size_t count, const Interval *next)
{
	Interval *last;

	if (count == from)
	{
		run[count] = *next;
		return count + 1;
	}
	last = &run[count - 1];
	if (!interval_covers(last, next->begin))
	{
		run[count] = *next;
		return count + 1;
	}
	/* The two intervals overlap.  If `last` is a single key, `next` begins with this key. */
	if (next->end.data != NULL &&
		(last->end.data == NULL || compare_bytes(last->end, next->end) < 0))
		last->end = next->end;
	return count;
}

/* The first run begins at `from`, the second one at `middle`. */
static void
merge_deletes(Gathered *all, size_t from, size_t middle)
{
	size_t left = from;
	size_t right = middle;
	size_t count = 0;

	while (left < middle || right < all->delete_count)
	{
		bool take_left = right == all->delete_count ||
						 (left < middle &&
						  compare_bytes(all->deletes[left].begin, all->deletes[right].begin) <= 0);

		count = append_interval(all->spare_deletes, 0, count,
								&all->deletes[take_left ? left++ : right++]);
	}
	memcpy(all->deletes + from, all->spare_deletes, count * sizeof(*all->deletes));
	all->delete_count = from + count;
}

/* A key may be in both runs, because both branches of a transaction may put it. */
static void
merge_puts(Gathered *all, size_t from, size_t middle)
{
	size_t left = from;
	size_t right = middle;
	size_t count = 0;

	while (left < middle || right < all->put_count)
	{
		int order = left == middle            ? 1
					: right == all->put_count ? -1
											  : compare_bytes(all->puts[left], all->puts[right]);

		all->spare_puts[count++] = order <= 0 ? all->puts[left] : all->puts[right];
		left += order <= 0;
		right += order >= 0;
	}
	if (count > 0)
		memcpy(all->puts + from, all->spare_puts, count * sizeof(*all->puts));
	all->put_count = from + count;
}

static bool
kvrequest_is_deleted(const Interval *deletes, size_t count, Bytes key)
{
	size_t low = 0;

	/* Binary search for the last interval that begins at or before `key`. */
	while (count > low)
	{
		size_t middle = low + (count - low) / 2;

		if (compare_bytes(deletes[middle].begin, key) <= 0)
			low = middle + 1;
		else
			count = middle;
	}
	return low > 0 && interval_covers(&deletes[low - 1], key);
}

/*
 * Gathers the deletes of one branch.  Leaves out nested transactions, and deletes whose range_end
 * is not above the key.  A range_end of 0x00 means `key` and all keys after it, but such a delete
 * is left out too, as in etcd (TXN-10).
 */
static void
gather_deletes(Gathered *all, Etcdserverpb__RequestOp *const *ops, size_t count)
{
	size_t from = all->delete_count;
	size_t end = from;
	size_t i;

	for (i = 0; i < count; i++)
	{
		const Etcdserverpb__DeleteRangeRequest *request = ops[i]->request_delete_range;
		Interval interval;

		if (ops[i]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
			continue;
		interval.begin = bytes_of_data(request->key);
		interval.end = (Bytes){request->range_end.len == 0 ? NULL : request->range_end.data,
							   request->range_end.len};
		if (interval.end.data == NULL || compare_bytes(interval.begin, interval.end) < 0)
			all->deletes[end++] = interval;
	}
	if (end == from)
		return;
	qsort(all->deletes + from, end - from, sizeof(*all->deletes), compare_intervals);
	for (i = from; i < end; i++)
		all->delete_count =
			append_interval(all->deletes, from, all->delete_count, &all->deletes[i]);
}

/*
 * Compares some puts with the operations before them.  Returns true if one of these puts has a key
 * that an earlier operation puts or deletes.
 *
 * The puts to check are those from index `begin` to the end of the array.  The earlier operations
 * are the puts from index `from` up to `middle`, and `delete_count` deletes from index
 * `delete_from`.
 */
static bool
puts_conflict(const Gathered *all, size_t from, size_t middle, size_t begin, size_t delete_from,
			  size_t delete_count)
{
	size_t i;

	for (i = begin; i < all->put_count; i++)
		if ((middle > from && bsearch(&all->puts[i], all->puts + from, middle - from,
									  sizeof(*all->puts), compare_puts) != NULL) ||
			kvrequest_is_deleted(all->deletes + delete_from, delete_count, all->puts[i]))
			return true;
	return false;
}

static Status gather_list(Gathered *all, Etcdserverpb__RequestOp *const *ops, size_t count);

/*
 * Checks a transaction that is nested in a branch.  The nested transaction must not put a key that
 * the branch puts or deletes.  If the check succeeds, the function adds the keys of the nested
 * transaction to those of the branch.  The branch's puts begin at index `from`, and its deletes at
 * index `delete_from`.
 */
static Status
gather_nested(Gathered *all, const Etcdserverpb__TxnRequest *txn, size_t from, size_t delete_from)
{
	size_t puts = all->put_count;
	size_t deletes = all->delete_count;
	size_t else_puts;
	size_t else_deletes;
	Status status;

	status = gather_list(all, txn->success, txn->n_success);
	if (status != RUSD_OK)
		return status;
	if (puts_conflict(all, from, puts, puts, delete_from, deletes - delete_from))
		return RUSD_DUPLICATE_KEY;
	else_puts = all->put_count;
	else_deletes = all->delete_count;
	status = gather_list(all, txn->failure, txn->n_failure);
	if (status != RUSD_OK)
		return status;
	if (puts_conflict(all, from, puts, else_puts, delete_from, deletes - delete_from))
		return RUSD_DUPLICATE_KEY;
	merge_puts(all, puts, else_puts);
	merge_puts(all, from, puts);
	merge_deletes(all, deletes, else_deletes);
	merge_deletes(all, delete_from, deletes);
	return RUSD_OK;
}

/* Fails if the branch, with all nested transactions, puts a key twice, or puts and deletes it. */
static Status
gather_puts(Gathered *all, Etcdserverpb__RequestOp *const *ops, size_t count, size_t from,
			size_t delete_from)
{
	size_t begin = all->put_count;
	size_t i;

	for (i = 0; i < count; i++)
		if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
			all->puts[all->put_count++] = bytes_of_data(ops[i]->request_put->key);
	if (all->put_count == begin)
		return RUSD_OK;
	qsort(all->puts + begin, all->put_count - begin, sizeof(*all->puts), compare_puts);
	for (i = begin + 1; i < all->put_count; i++)
		if (compare_bytes(all->puts[i - 1], all->puts[i]) == 0)
			return RUSD_DUPLICATE_KEY;
	if (puts_conflict(all, from, begin, begin, delete_from, all->delete_count - delete_from))
		return RUSD_DUPLICATE_KEY;
	merge_puts(all, from, begin);
	return RUSD_OK;
}

/* Checks one branch.  Its puts and deletes stay in the arrays, as the last run of each array. */
static Status
gather_list(Gathered *all, Etcdserverpb__RequestOp *const *ops, size_t count)
{
	size_t from = all->put_count;
	size_t delete_from = all->delete_count;
	Status status;
	size_t i;

	gather_deletes(all, ops, count);
	for (i = 0; i < count; i++)
	{
		if (ops[i]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
			continue;
		status = gather_nested(all, ops[i]->request_txn, from, delete_from);
		if (status != RUSD_OK)
			return status;
	}
	return gather_puts(all, ops, count, from, delete_from);
}

static void
count_ops(Etcdserverpb__RequestOp *const *ops, size_t count, size_t *puts, size_t *deletes)
{
	size_t i;

	for (i = 0; i < count; i++)
	{
		*puts += ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
		*deletes += ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
		if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
		{
			count_ops(ops[i]->request_txn->success, ops[i]->request_txn->n_success, puts, deletes);
			count_ops(ops[i]->request_txn->failure, ops[i]->request_txn->n_failure, puts, deletes);
		}
	}
}

Status
txn_check(const Etcdserverpb__TxnRequest *txn, int64_t max_ops, Arena *arena)
{
	Gathered all = {.put_count = 0};
	size_t puts = 0;
	size_t deletes = 0;
	Status status = check_node(txn, max_ops);

	if (status != RUSD_OK)
		return status;
	count_ops(txn->success, txn->n_success, &puts, &deletes);
	count_ops(txn->failure, txn->n_failure, &puts, &deletes);
	if (puts == 0)
		return RUSD_OK;
	all.puts = arena_alloc(arena, 2 * puts * sizeof(*all.puts));
	all.deletes = arena_alloc(arena, (2 * deletes + 1) * sizeof(*all.deletes));
	if (all.puts == NULL || all.deletes == NULL)
		return RUSD_MEMORY_EXCEEDED;
	all.spare_puts = all.puts + puts;
	all.spare_deletes = all.deletes + deletes;
	status = gather_list(&all, txn->success, txn->n_success);
	if (status != RUSD_OK)
		return status;
	/*
	 * Forget the keys of the first branch, because both branches of the outermost transaction may
	 * put the same keys.
	 */
	all.put_count = all.delete_count = 0;
	return gather_list(&all, txn->failure, txn->n_failure);
}

/* ==== transactions as programs ==== */

/*
 * These functions use nothing but the request.  They are recursive, because transactions can be
 * nested.  The decoder limits the depth.
 */

#define CASE(name) ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_##name

/* If `buffer` is NULL, nothing is written, and `offset` only counts the bytes. */
typedef struct Encoder
{
	uint8_t *buffer;
	uint64_t offset;
} Encoder;

static void encode_node(Encoder *encoder, const Etcdserverpb__TxnRequest *txn);

static void
encode_op(Encoder *encoder, const OpHeader *op, Bytes key, Bytes range_end, Bytes value)
{
	uint8_t *at = encoder->buffer == NULL ? NULL : encoder->buffer + encoder->offset;

	encoder->offset += op_encode(at, op, key, range_end, value);
}

/*
 * Encodes only the operand that belongs to the compare's target.  If the request does not have it,
 * the operand is 0 or "" (TXN-22).  In etcd's message the fields for the operands have the same
 * order as the targets, and all but the value are numbers of the same type in one union.
 */
static void
encode_compare(Encoder *encoder, const Etcdserverpb__Compare *compare)
{
	uint32_t target = Min((uint32_t) compare->target, 0xff);
	uint32_t result = Min((uint32_t) compare->result, 0xff);
	bool has_operand = (uint32_t) compare->target_union_case ==
					   target + ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
	bool is_value = target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
	OpHeader op = {.kind = OP_COMPARE,
				   .target = target | result << 8,
				   .number = has_operand && !is_value ? compare->version : 0};
	Bytes value = {NULL, 0};

	if (has_operand && is_value)
		value = bytes_of_data(compare->value);
	encode_op(encoder, &op, bytes_of_data(compare->key), bytes_of_data(compare->range_end), value);
}

static void
encode_ops(Encoder *encoder, Etcdserverpb__RequestOp *const *ops, size_t count)
{
	const Bytes none = {NULL, 0};
	OpHeader op;
	size_t i;

	for (i = 0; i < count; i++)
	{
		switch (ops[i]->request_case)
		{
			case CASE(RANGE):
				/*
				 * The backend makes the answer from the request, so the applier needs only the
				 * revision.
				 */
				op = (OpHeader){.kind = OP_RANGE, .number = ops[i]->request_range->revision};
				encode_op(encoder, &op, none, none, none);
				break;
			case CASE(PUT):
				op = put_op(ops[i]->request_put);
				encode_op(encoder, &op, bytes_of_data(ops[i]->request_put->key), none,
						  bytes_of_data(ops[i]->request_put->value));
				break;
			case CASE(DELETE_RANGE):
				op = delete_op(ops[i]->request_delete_range);
				encode_op(encoder, &op, bytes_of_data(ops[i]->request_delete_range->key),
						  bytes_of_data(ops[i]->request_delete_range->range_end), none);
				break;
			default:
				encode_node(encoder, ops[i]->request_txn);
				break;
		}
	}
}

/*
 * Writes the compares, the success branch, a jump over the failure branch, and the failure branch,
 * in this order.  If the failure branch is empty, there is no jump.
 */
static void
encode_node(Encoder *encoder, const Etcdserverpb__TxnRequest *txn)
{
	const Bytes none = {NULL, 0};
	OpHeader op = {.kind = OP_TXN, .target = (uint32_t) txn->n_compare};
	OpHeader jump = {.kind = OP_JUMP};
	uint64_t begin = encoder->offset;
	uint64_t jump_at;
	size_t i;

	encode_op(encoder, &op, none, none, none);
	for (i = 0; i < txn->n_compare; i++)
		encode_compare(encoder, txn->compare[i]);
	encode_ops(encoder, txn->success, txn->n_success);
	jump_at = encoder->offset;
	if (txn->n_failure > 0)
		encode_op(encoder, &jump, none, none, none);
	op.number = (int64_t) encoder->offset;
	encode_ops(encoder, txn->failure, txn->n_failure);
	if (encoder->buffer == NULL)
		return;
	/*
	 * OP_TXN and OP_JUMP contain the offset of a later operation.  These offsets were not known
	 * when the two operations were written, so both are written again.
	 */
	op_encode(encoder->buffer + begin, &op, none, none, none);
	jump.number = (int64_t) encoder->offset;
	if (txn->n_failure > 0)
		op_encode(encoder->buffer + jump_at, &jump, none, none, none);
}

uint64_t
txn_encode(const Etcdserverpb__TxnRequest *txn, uint8_t *buffer)
{
	Encoder encoder = {.buffer = buffer};

	encode_node(&encoder, txn);
	return encoder.offset;
}

bool
txn_answer_is_known(const Etcdserverpb__TxnRequest *txn)
{
	size_t i;

	if (txn->n_compare > 0)
		return false;
	for (i = 0; i < txn->n_success; i++)
		if (txn->success[i]->request_case != CASE(PUT) || txn->success[i]->request_put->prev_kv)
			return false;
	return true;
}
