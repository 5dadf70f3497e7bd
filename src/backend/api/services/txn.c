/*
 * txn.c
 *	  Transactions: proposed as programs, and answered from the state that they have made.
 *
 * Transactions can be nested, so some functions are recursive.  The decoder limits the depth.
 *
 * src/backend/api/services/txn.c
 */
#include "rusd.h"

#include "api/services/services.h"
#include "base/ipc/control.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/utils/config.h"

#define CASE(name) ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_##name

/* What a transaction keeps in call->state. */
typedef struct TxnState
{
	uint8_t *payload; /* the entry for the log: an EntryHeader, then the program */
	uint64_t ops_length;
} TxnState;

/* ==== answers ==== */

/*
 * The applier tells only three things: the main revision at which the transaction has run, the
 * state that has its effects, and the first branches that it has taken.  The rest follows from the
 * store, which can show this state as it was at an earlier moment.  Such a moment is called a view.
 * At the view (main, 0) the store is as it was before the transaction.  So this view tells whether
 * further compares hold.  An operation has the view (main, sub) if the operations before it have
 * made sub changes.  This view has the keys that a range returns, the keys that a delete has deleted,
 * and the value that a put has replaced.
 *
 * This file goes through the request and its program at the same time, but only through the
 * branches that were taken.  It makes a Node for each operation, and adds up the lengths.  Then it
 * turns the nodes into the parts of the answer: bytes in memory, and ranges that are read while the
 * answer is sent.  That takes a few hundred bytes for each operation.
 *
 * If a transaction only reads, its ranges are measured in slices.  Each slice goes through the
 * transaction from the beginning, and finds the ranges that the slices before it have measured.
 * After a write, all is measured in one go.
 */

#define FIELD_SUCCEEDED 2
#define FIELD_RESPONSES 3

/* The answer to one operation, in a branch that was taken. */
typedef struct Node
{
	struct Node *next;
	const Etcdserverpb__RequestOp *op;
	int64_t revision; /* the revision in the header of the operation's answer (TXN-41) */
	/* the keys of a range (KV-36), those that a delete has deleted, or the value before a put */
	Measured found;
	/* length of the operation's whole answer, without the tag and length in front */
	uint64_t length;
	RangeSpec *spec; /* the range to read while the answer is sent; NULL: there is none */
	bool succeeded;
	bool is_measured; /* found and spec are known */
} Node;

typedef struct Walk
{
	Measuring measuring;
	RpcCall *call;
	const Snapshot *snapshot;
	const uint8_t *ops;
	uint64_t choices; /* whether the compares hold, as in Reply.value */
	uint32_t ordinal; /* how many transactions the walk has entered */
	int64_t main;     /* the main revision at which the transaction has run */
	uint64_t sub;     /* how many changes the operations so far have made */
	Node *first;
	Node **end;
	uint32_t nodes;
	uint32_t ranges;
} Walk;

/* The whole answer. */
typedef struct Maker
{
	AnswerPart *parts;
	uint32_t count;
	uint64_t length;
	uint8_t *begin; /* the first literal byte of the present part */
	uint8_t *at;
} Maker;

static Status walk_txn(Walk *walk, const Etcdserverpb__TxnRequest *txn, uint32_t *offset,
					   bool *succeeded, uint64_t *length);

/* ---- going through the transaction ---- */

static Status
measure_node(Walk *walk, Node *node, const RangeSpec *spec)
{
	Rpc *rpc = walk->call->rpc;
	Status status;

	if (node->is_measured)
		return RUSD_OK;
	status = measure_range(rpc, &walk->measuring, walk->snapshot, spec, &node->found);
	if (status == RUSD_AGAIN)
		return status;
	finish_range(rpc, &walk->measuring.open);
	node->is_measured = status == RUSD_OK;
	if (status != RUSD_OK || node->found.bytes == 0)
		return status;
	node->spec = arena_alloc(&walk->call->arena, sizeof(*spec));
	if (node->spec == NULL)
		return RUSD_MEMORY_EXCEEDED;
	*node->spec = *spec;
	walk->ranges++;
	return RUSD_OK;
}

/*
 * Makes the node for one operation, unless an earlier slice has made it.  Before the call, *offset
 * is the place of this operation in the program.  After the call, it is the place of the next
 * operation.
 */
static Status
walk_op(Walk *walk, const Etcdserverpb__RequestOp *request, uint32_t *offset, uint64_t *length)
{
	const Etcdserverpb__RangeRequest *range = request->request_range;
	const Etcdserverpb__PutRequest *put = request->request_put;
	const Etcdserverpb__DeleteRangeRequest *delete = request->request_delete_range;
	RangeSpec spec = {.view_main = walk->main, .view_sub = walk->sub};
	Node *node = *walk->end;
	Status status = RUSD_OK;
	Op op;

	if (node == NULL)
	{
		node = arena_zalloc(&walk->call->arena, sizeof(*node));
		if (node == NULL)
			return RUSD_MEMORY_EXCEEDED;
		node->op = request;
		*walk->end = node;
		walk->nodes++;
	}
	walk->end = &node->next;
	if (request->request_case == CASE(TXN))
	{
		status = walk_txn(walk, request->request_txn, offset, &node->succeeded, &node->length);
		/* The answer to a nested transaction has a header, but it is empty (TXN-42). */
		node->length += framed_size(0);
		*length += framed_size(framed_size(node->length));
		return status;
	}
	op_at(walk->ops, *offset, &op);
	*offset = op.next;
	node->length = 0;
	if (request->request_case == CASE(RANGE))
	{
		/*
		 * If the request names a revision, it is older than the transaction (TXN-31).  So the range
		 * does not show the changes of the transaction.
		 */
		range_spec(range, range->revision > 0 ? range->revision + 1 : walk->main,
				   range->revision > 0 ? 0 : walk->sub, &spec);
		status = measure_node(walk, node, &spec);
		node->length =
			varint_field_size(node->found.more) + varint_field_size((uint64_t) node->found.count);
	}
	else if (request->request_case == CASE(PUT))
	{
		spec.key = bytes_of_data(put->key);
		spec.field_tag = WIRE_TAG(2, WIRE_BYTES);
		if (put->prev_kv)
			status = measure_node(walk, node, &spec);
		walk->sub++;
	}
	else
	{
		spec.key = bytes_of_data(delete->key);
		spec.range_end = bytes_of_data(delete->range_end);
		spec.count_only = !delete->prev_kv;
		spec.field_tag = WIRE_TAG(3, WIRE_BYTES);
		status = measure_node(walk, node, &spec);
		walk->sub += (uint64_t) node->found.count;
		node->length = varint_field_size((uint64_t) node->found.count);
	}
	node->revision = walk->sub == 0 ? walk->main - 1 : walk->main;
	node->length += header_encode(NULL, node->revision, NULL) + node->found.bytes;
	*length += framed_size(framed_size(node->length));
	return status;
}

/*
 * Makes the nodes for the branch that was taken.  Sets *length to the length of the response
 * without its header.
 */
static Status
walk_txn(Walk *walk, const Etcdserverpb__TxnRequest *txn, uint32_t *offset, bool *succeeded,
		 uint64_t *length)
{
	Etcdserverpb__RequestOp *const *branch = txn->failure;
	size_t count = txn->n_failure;
	uint32_t at;
	Status status = RUSD_OK;
	Op op, other;

	op_at(walk->ops, *offset, &op);
	at = *offset = (uint32_t) op.header->number;
	/* The program has a jump over the failure branch, if there is one. */
	if (txn->n_failure > 0)
	{
		op_at(walk->ops, at - (uint32_t) sizeof(OpHeader), &other);
		*offset = (uint32_t) other.header->number;
	}
	if (txn->n_compare == 0)
		*succeeded = true;
	else if (likely(walk->ordinal < TXN_CHOICES))
		*succeeded = (walk->choices >> walk->ordinal & 1) != 0;
	else
		status = store_compare(walk->snapshot, walk->ops, &op, walk->main, succeeded);
	walk->ordinal++;
	if (*succeeded)
	{
		branch = txn->success;
		count = txn->n_success;
		at = op.next;
		for (size_t i = 0; i < txn->n_compare; i++, at = other.next)
			op_at(walk->ops, at, &other);
	}
	*length = varint_field_size(*succeeded);
	for (size_t i = 0; i < count && status == RUSD_OK; i++)
		status = walk_op(walk, branch[i], &at, length);
	return status;
}

/*
 * Counts the operations of the branches that were taken.  Like etcd, counts a transaction only if
 * it has more than one.
 */
static void
count_nodes(const Walk *walk)
{
	Rpc *rpc = walk->call->rpc;
	uint32_t operations = 0;

	for (const Node *node = walk->first; node != NULL; node = node->next)
	{
		const Etcdserverpb__RequestOp *op = node->op;

		operations += op->request_case != CASE(TXN);
		if (op->request_case == CASE(RANGE))
		{
			count(rpc->area, COUNTER_RANGES, 1);
			traffic_read(rpc, op->request_range->key, node->length);
		}
		else if (op->request_case == CASE(PUT))
		{
			count(rpc->area, COUNTER_PUTS, 1);
			traffic_wrote(rpc, op->request_put->key,
						  op->request_put->key.len + op->request_put->value.len);
		}
		else if (op->request_case == CASE(DELETE_RANGE))
		{
			count(rpc->area, COUNTER_DELETES, 1);
			traffic_wrote(rpc, op->request_delete_range->key,
						  op->request_delete_range->key.len +
							  op->request_delete_range->range_end.len);
		}
	}
	if (operations > 1)
		count(rpc->area, COUNTER_TXNS, 1);
}

const void *
txn_next_step(const void *step, const Etcdserverpb__RequestOp **op, int64_t *keys)
{
	const Node *node = step;

	*op = node->op;
	*keys = node->found.count;
	return node->next;
}

/* ---- the parts of the answer ---- */

/*
 * The most bytes of an operation's answer without its keys and values.  They are two tags with
 * lengths, a header with a revision, and some numbers.
 */
#define NODE_LITERAL_MAX 96

static void
make_part(Maker *maker, const RangeSpec *spec, uint64_t bytes)
{
	maker->parts[maker->count++] =
		(AnswerPart){.literal = {maker->begin, (size_t) (maker->at - maker->begin)},
					 .spec = spec,
					 .bytes = bytes};
	maker->begin = maker->at;
}

static void
make_node(Maker *maker, const Node *node)
{
	maker->at = put_frame(maker->at, FIELD_RESPONSES, framed_size(node->length));
	/* In etcd's messages, the fields of ResponseOp have the same numbers as those of RequestOp. */
	maker->at = put_frame(maker->at, (int) node->op->request_case, node->length);
	if (node->op->request_case == CASE(TXN))
	{
		maker->at = put_frame(maker->at, 1, 0);
		maker->at = put_varint_field(maker->at, FIELD_SUCCEEDED, node->succeeded);
		return;
	}
	maker->at += header_encode(NULL, node->revision, maker->at);
	if (node->op->request_case == CASE(DELETE_RANGE))
		maker->at = put_varint_field(maker->at, 2, (uint64_t) node->found.count);
	if (node->found.bytes > 0)
		make_part(maker, node->spec, node->found.bytes);
	if (node->op->request_case == CASE(RANGE))
		maker->at = range_put_tail(maker->at, node->found.more, node->found.count);
}

/* Makes the whole answer to a transaction: first the nodes, then from them the parts. */
static Status
make_answer(Walk *walk, int64_t revision, Maker *maker)
{
	const ControlState *control = rpc_control(walk->call->rpc);
	Arena *arena = &walk->call->arena;
	uint32_t offset = 0;
	bool succeeded;
	Status status;

	walk->end = &walk->first;
	walk->sub = 0;
	walk->ordinal = 0;
	status = walk_txn(walk, walk->call->request, &offset, &succeeded, &maker->length);
	if (status != RUSD_OK)
		return status;
	walk->call->changes.steps = walk->first;
	maker->length += header_encode(control, revision, NULL);
	maker->count = 0;
	maker->parts = arena_alloc(arena, (walk->ranges + 1) * sizeof(*maker->parts));
	maker->begin = maker->at =
		arena_alloc(arena, HEADER_MAX + (size_t) (walk->nodes + 1) * NODE_LITERAL_MAX);
	if (maker->parts == NULL || maker->at == NULL)
		return RUSD_MEMORY_EXCEEDED;
	maker->at += header_encode(control, revision, maker->at);
	maker->at = put_varint_field(maker->at, FIELD_SUCCEEDED, succeeded);
	for (const Node *node = walk->first; node != NULL; node = node->next)
		make_node(maker, node);
	make_part(maker, NULL, 0);
	return RUSD_OK;
}

/* ==== a transaction that only reads ==== */

typedef struct ReadTxn
{
	Walk walk;
	Maker maker;
} ReadTxn;

/* A nested transaction does not count as a range, even if it only reads (TXN-35, TXN-37). */
static bool
only_ranges(Etcdserverpb__RequestOp *const *ops, size_t count, bool *serializable)
{
	for (size_t i = 0; i < count; i++)
	{
		if (ops[i]->request_case != CASE(RANGE))
			return false;
		if (!ops[i]->request_range->serializable)
			*serializable = false;
	}
	return true;
}

static Status
measure_and_answer_txn(RpcCall *call)
{
	ReadTxn *read = (ReadTxn *) call->measuring;
	const Maker *maker = &read->maker;
	Status status = make_answer(&read->walk, read->walk.main - 1, &read->maker);

	if (measure_goes_on(call, status))
	{
		call->step = measure_and_answer_txn;
		return RUSD_OK;
	}
	if (status == RUSD_OK && maker->length > SMALL_ANSWER)
		status = snapshot_keep(call, read->walk.measuring.shared);
	if (status != RUSD_OK)
		return measure_end(call, status);
	count_nodes(&read->walk);
	status = call->kept != NULL
				 ? answer_send(call, maker->parts, maker->count, maker->length, NULL)
				 : answer_encode(call, read->walk.snapshot, maker->parts, maker->count);
	return measure_end(call, status);
}

static Status
read_txn(RpcCall *call)
{
	const Etcdserverpb__TxnRequest *txn = call->request;
	Etcdserverpb__RequestOp *const *branch = txn->success;
	size_t count = txn->n_success;
	bool serializable = true, holds = true;
	SharedSnapshot *shared;
	ReadTxn *read;
	Status status;
	Op op;

	only_ranges(txn->success, txn->n_success, &serializable);
	only_ranges(txn->failure, txn->n_failure, &serializable);
	status = snapshot_for_read(call, serializable, &shared);
	if (status != RUSD_OK)
		return status;
	read = arena_zalloc(&call->arena, sizeof(*read));
	if (read == NULL)
		return RUSD_MEMORY_EXCEEDED;
	read->walk = (Walk){.measuring = {.shared = shared, .left = KEYS_PER_SLICE},
						.call = call,
						.ops = ((TxnState *) call->state)->payload + sizeof(EntryHeader),
						.snapshot = &shared->snapshot,
						.main = shared->snapshot.root.revision + 1};
	op_at(read->walk.ops, 0, &op);
	if (txn->n_compare > 0)
		status = store_compare(&shared->snapshot, read->walk.ops, &op, read->walk.main, &holds);
	read->walk.choices = holds;
	if (!holds)
	{
		branch = txn->failure;
		count = txn->n_failure;
	}
	/* Check the revisions of all ranges before the first one is read (TXN-30). */
	for (size_t i = 0; i < count && status == RUSD_OK; i++)
	{
		int64_t revision = branch[i]->request_range->revision;

		/* In a transaction a negative revision does not mean the newest one, as it does elsewhere. */
		status = revision != 0 && revision < shared->snapshot.root.compacted
					 ? RUSD_COMPACTED
					 : store_check_revision(&shared->snapshot.root, revision);
	}
	if (status != RUSD_OK)
		return status;
	call->measuring = &read->walk.measuring;
	return measure_and_answer_txn(call);
}

/* ==== a transaction that writes ==== */

static Status
write_replied(RpcCall *call, const Reply *reply)
{
	const TxnState *state = call->state;
	Walk walk = {.measuring = {.left = UINT64_MAX},
				 .call = call,
				 .ops = state->payload + sizeof(EntryHeader),
				 .choices = reply->value,
				 .main = reply_main(reply)};
	Snapshot snapshot;
	Maker maker;
	Status status;

	if ((reply->flags & REPLY_PINNED) != 0)
	{
		snapshot_of_reply(call->rpc->access, reply, &snapshot);
		walk.snapshot = &snapshot;
	}
	else
		Check(txn_answer_is_known(call->request));
	status = make_answer(&walk, reply->revision, &maker);
	count_nodes(&walk);
	if (status == RUSD_OK)
		return answer_reply(call, reply, walk.snapshot, maker.parts, maker.count, maker.length);
	reply_unpin(call->rpc, reply);
	return status;
}

static Status
write_txn(RpcCall *call)
{
	const TxnState *state = call->state;

	call->on_reply = write_replied;
	return propose(call, ENTRY_TXN, state->payload, sizeof(EntryHeader) + state->ops_length,
				   txn_answer_is_known(call->request) ? 0 : ENTRY_WANTS_PIN);
}

/* ==== the method ==== */

Status
kv_txn(RpcCall *call)
{
	const Etcdserverpb__TxnRequest *txn = call->request;
	SharedSnapshot *shared;
	TxnState *state;
	uint64_t length;
	bool serializable;
	bool only_reads = only_ranges(txn->success, txn->n_success, &serializable) &&
					  only_ranges(txn->failure, txn->n_failure, &serializable);
	Status status;

	/* A learner that serves gets all transactions here, because intercept() does not look into them. */
	if (unlikely(rpc_control(call->rpc)->is_learner) && !only_reads)
		return RUSD_NOT_SUPPORTED_FOR_LEARNER;
	/* Like etcd, this checks the quota before it checks the transaction itself (TXN-1). */
	status = snapshot_current(call->rpc, &shared);
	if (status == RUSD_OK && !quota_fits(call->rpc, quota_cost_txn(txn)))
		return quota_exceeded(call);
	if (status == RUSD_OK)
		status = txn_check(txn, config.max_txn_ops, &call->arena);
	if (status != RUSD_OK)
		return status;
	length = txn_encode(txn, NULL);
	if (length > INT32_MAX - sizeof(EntryHeader))
		return RUSD_REQUEST_TOO_LARGE;
	/* The program lies in the call's memory, because the answer needs it again later. */
	state = arena_alloc(&call->arena, sizeof(*state));
	if (state == NULL ||
		(state->payload = arena_alloc(&call->arena, sizeof(EntryHeader) + length)) == NULL)
		return RUSD_MEMORY_EXCEEDED;
	state->ops_length = length;
	txn_encode(txn, state->payload + sizeof(EntryHeader));
	call->state = state;
	/* If the call has to wait, only the chosen step runs again, and not this function. */
	return call_go_on(call, only_reads ? read_txn : write_txn);
}
