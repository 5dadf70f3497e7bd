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
#include "storage/store/skip.h"

#define CASE(name) ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_##name

/* What a transaction keeps in call->state. */
typedef struct TxnState
{
	uint8_t *payload; /* the entry for the log: an EntryHeader, then the program */
	uint64_t ops_length;
} TxnState;

/* ==== answers ==== */

/*
 * The applier reports only the main revision at which the transaction has run, and the first
 * branches that it has taken.  The rest follows from the store, which can show its state as it was
 * at an earlier moment.  Such a moment is called a view.
 * At the view (main, 0) the store is as it was before the transaction.  So this view tells whether
 * further compares hold.  An operation has the view (main, sub) if the operations before it have
 * made sub changes.  This view has the keys that a range returns, the keys that a delete has deleted,
 * and the value that a put has replaced.
 *
 * This file first finds the branches that were taken, and then goes through those of the
 * request.  It makes a Node for each operation, and adds up the lengths.  Then it
 * turns the nodes into the parts of the answer: bytes in memory, and ranges that are read while the
 * answer is sent.  That takes a few hundred bytes for each operation.
 *
 * The compares are evaluated and the ranges measured in slices.  Each slice goes through the
 * transaction from the beginning, and skips the nodes that earlier slices have finished.
 */

#define FIELD_SUCCEEDED 2
#define FIELD_RESPONSES 3

/* How far a walk through the transaction has got. */
typedef struct WalkPlace
{
	struct Node **end; /* the link to the next node */
	uint32_t ordinal;  /* how many transactions the walk has entered */
	uint64_t sub;      /* how many changes the operations so far have made */
} WalkPlace;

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
	uint8_t *keys;   /* the encoded range, if it was read already */
	bool succeeded;
	WalkPlace after; /* after.end is NULL until the node is finished */
} Node;

typedef struct Walk
{
	Measuring *measuring;
	RpcCall *call;
	const Snapshot *snapshot;
	Branches branches;
	int64_t main; /* the main revision at which the transaction has run */
	WalkPlace at;
	Node *first;
	uint32_t nodes;
	uint32_t ranges;
	uint64_t held; /* bytes in all Node.keys */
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

static Status walk_txn(Walk *walk, const Etcdserverpb__TxnRequest *txn, bool *succeeded,
					   uint64_t *length);

/* ---- going through the transaction ---- */

/*
 * The sorter still has a short result, which a second reader would have to sort again.  An inner call
 * could not do that in slices.
 */
static bool
should_hold(const Walk *walk, const RangeSpec *spec, uint64_t bytes)
{
	return spec->target != SORT_KEY &&
		   (walk->held + bytes <= SMALL_ANSWER || walk->call->method == NULL);
}

/* Notes how the answer gets the keys that were just measured. */
static Status
note_keys(Walk *walk, Node *node, const RangeSpec *spec)
{
	Arena *arena = &walk->call->arena;

	if (should_hold(walk, spec, node->found.bytes))
	{
		node->keys = arena_alloc(arena, node->found.bytes);
		walk->held += node->found.bytes;
		return node->keys == NULL
				   ? RUSD_MEMORY_EXCEEDED
				   : pull_whole_range(&walk->measuring->open, node->found.bytes, node->keys);
	}
	node->spec = arena_alloc(arena, sizeof(*spec));
	if (node->spec == NULL)
		return RUSD_MEMORY_EXCEEDED;
	*node->spec = *spec;
	walk->ranges++;
	return RUSD_OK;
}

static Status
measure_node(Walk *walk, Node *node, const RangeSpec *spec)
{
	Measuring *measuring = walk->measuring;
	Status status;

	if (limit_is_spent(&measuring->left))
		return RUSD_AGAIN;
	status = measure_range(walk->call->rpc, measuring, walk->snapshot, spec, &node->found);
	if (status == RUSD_AGAIN)
		return status;
	limit_spend(&measuring->left, KEYS_PER_LOOKUP);
	if (status == RUSD_OK && node->found.bytes > 0)
		status = note_keys(walk, node, spec);
	finish_range(walk->call->rpc, &measuring->open);
	return status;
}

/* Fills the node of a range, a put or a delete. */
static Status
measure_op(Walk *walk, Node *node)
{
	const Etcdserverpb__RequestOp *request = node->op;
	const Etcdserverpb__RangeRequest *range = request->request_range;
	const Etcdserverpb__PutRequest *put = request->request_put;
	const Etcdserverpb__DeleteRangeRequest *delete = request->request_delete_range;
	RangeSpec spec = {.view_main = walk->main, .view_sub = walk->at.sub};
	Status status = RUSD_OK;

	node->length = 0;
	if (request->request_case == CASE(RANGE))
	{
		/*
		 * If the request names a revision, it is older than the transaction (TXN-31).  So the range
		 * does not show the changes of the transaction.
		 */
		range_spec(range, range->revision > 0 ? range->revision + 1 : walk->main,
				   range->revision > 0 ? 0 : walk->at.sub, &spec);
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
		walk->at.sub++;
	}
	else
	{
		spec.key = bytes_of_data(delete->key);
		spec.range_end = bytes_of_data(delete->range_end);
		spec.count_only = !delete->prev_kv;
		spec.field_tag = WIRE_TAG(3, WIRE_BYTES);
		status = measure_node(walk, node, &spec);
		walk->at.sub += (uint64_t) node->found.count;
		node->length = varint_field_size((uint64_t) node->found.count);
	}
	node->revision = walk->at.sub == 0 ? walk->main - 1 : walk->main;
	node->length += header_encode(NULL, node->revision, NULL) + node->found.bytes;
	return status;
}

/* Makes the node for one operation, unless an earlier slice has finished it. */
static Status
walk_op(Walk *walk, const Etcdserverpb__RequestOp *request, uint64_t *length)
{
	Node *node = *walk->at.end;

	if (node == NULL)
	{
		node = arena_zalloc(&walk->call->arena, sizeof(*node));
		if (node == NULL)
			return RUSD_MEMORY_EXCEEDED;
		node->op = request;
		*walk->at.end = node;
		walk->nodes++;
	}
	if (node->after.end == NULL)
	{
		bool is_txn = request->request_case == CASE(TXN);
		Status status;

		walk->at.end = &node->next;
		status = is_txn ? walk_txn(walk, request->request_txn, &node->succeeded, &node->length)
						: measure_op(walk, node);
		if (status != RUSD_OK)
			return status;
		/* The answer to a nested transaction has a header, but it is empty (TXN-42). */
		node->length += is_txn ? framed_size(0) : 0;
		node->after = walk->at;
	}
	walk->at = node->after;
	*length += framed_size(framed_size(node->length));
	return RUSD_OK;
}

/*
 * Makes the nodes for the branch that was taken.  Sets *length to the length of the response
 * without its header.
 */
static Status
walk_txn(Walk *walk, const Etcdserverpb__TxnRequest *txn, bool *succeeded, uint64_t *length)
{
	bool holds = walk->branches.holds[walk->at.ordinal++];
	Etcdserverpb__RequestOp *const *branch = holds ? txn->success : txn->failure;
	size_t count = holds ? txn->n_success : txn->n_failure;
	Status status = RUSD_OK;

	*succeeded = holds;
	*length = varint_field_size(holds);
	for (size_t i = 0; i < count && status == RUSD_OK; i++)
		status = walk_op(walk, branch[i], length);
	return status;
}

static Status
walk_prepare(Walk *walk, RpcCall *call)
{
	const TxnState *state = call->state;

	walk->call = call;
	return branches_begin(&walk->branches, &call->arena,
						  (Bytes){state->payload + sizeof(EntryHeader), state->ops_length});
}

static Status
walk_choose(Walk *walk)
{
	return branches_choose(&walk->branches, walk->snapshot, walk->main, &walk->measuring->left);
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
			traffic_count_read(rpc, op->request_range->key, node->length);
		}
		else if (op->request_case == CASE(PUT))
		{
			count(rpc->area, COUNTER_PUTS, 1);
			traffic_count_write(rpc, op->request_put->key,
								op->request_put->key.len + op->request_put->value.len);
			if (op->request_put->prev_kv)
				traffic_count(rpc, bytes_of_data(op->request_put->key),
							  &(TrafficSum){.read_bytes = node->length});
		}
		else if (op->request_case == CASE(DELETE_RANGE))
		{
			count(rpc->area, COUNTER_DELETES, 1);
			traffic_count_write(rpc, op->request_delete_range->key,
								op->request_delete_range->key.len +
									op->request_delete_range->range_end.len);
			if (op->request_delete_range->prev_kv)
				traffic_count(rpc, bytes_of_data(op->request_delete_range->key),
							  &(TrafficSum){.read_bytes = node->length});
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
	if (node->keys != NULL)
	{
		memcpy(maker->at, node->keys, node->found.bytes);
		maker->at += node->found.bytes;
	}
	else if (node->found.bytes > 0)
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
	bool succeeded;
	Status status;

	walk->at = (WalkPlace){.end = &walk->first};
	status = walk_txn(walk, walk->call->request, &succeeded, &maker->length);
	if (status != RUSD_OK)
		return status;
	walk->call->changes.steps = walk->first;
	maker->length += header_encode(control, revision, NULL);
	maker->count = 0;
	maker->parts = arena_alloc(arena, (walk->ranges + 1) * sizeof(*maker->parts));
	maker->begin = maker->at =
		arena_alloc(arena, HEADER_MAX + (size_t) (walk->nodes + 1) * NODE_LITERAL_MAX + walk->held);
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
	Measuring measuring;
	Walk walk;
	Maker maker;
} ReadTxn;

/* A nested transaction does not count as a range, even if it only reads (TXN-35, TXN-37). */
static bool
only_ranges(Etcdserverpb__RequestOp *const *ops, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (ops[i]->request_case != CASE(RANGE))
			return false;
	return true;
}

/* Only a range can ask for a stale state, so comparisons alone are linearizable (D73). */
static bool
is_serializable(const Etcdserverpb__TxnRequest *txn)
{
	for (size_t i = 0; i < txn->n_success; i++)
		if (!txn->success[i]->request_range->serializable)
			return false;
	for (size_t i = 0; i < txn->n_failure; i++)
		if (!txn->failure[i]->request_range->serializable)
			return false;
	return txn->n_success + txn->n_failure > 0;
}

/* Checks the revisions of all ranges before the first one is read (TXN-30). */
static Status
check_revisions(const Walk *walk)
{
	const Etcdserverpb__TxnRequest *txn = walk->call->request;
	const RootState *root = &walk->snapshot->root;
	bool holds = walk->branches.holds[0];
	Status status = RUSD_OK;

	for (size_t i = 0; i < (holds ? txn->n_success : txn->n_failure) && status == RUSD_OK; i++)
	{
		int64_t revision = (holds ? txn->success : txn->failure)[i]->request_range->revision;

		/* In a transaction a negative revision does not mean the newest one, as it does elsewhere. */
		status = revision != 0 && revision < root->compacted ? RUSD_COMPACTED
															 : store_check_revision(root, revision);
		if (status == RUSD_OK)
			status = skip_check_read(walk->snapshot, revision);
	}
	return status;
}

static Status
measure_and_answer_txn(RpcCall *call)
{
	ReadTxn *read = (ReadTxn *) call->measuring;
	const Maker *maker = &read->maker;
	Status status = measure_begin_slice(call, &read->measuring);

	if (status == RUSD_OK)
		status = walk_choose(&read->walk);
	if (status == RUSD_OK && read->walk.first == NULL)
		status = check_revisions(&read->walk);
	if (status == RUSD_OK)
		status = make_answer(&read->walk, read->walk.main - 1, &read->maker);
	if (measure_goes_on(call, status))
	{
		call->step = measure_and_answer_txn;
		return RUSD_OK;
	}
	if (status == RUSD_OK && maker->length > SMALL_ANSWER)
		status = response_keep(call, read->measuring.shared, maker->length);
	if (status != RUSD_OK)
		return measure_end(call, status);
	count_nodes(&read->walk);
	status = call->kept != NULL
				 ? answer_send(call, read->walk.snapshot, maker->parts, maker->count, maker->length,
							   NULL)
				 : answer_encode(call, read->walk.snapshot, maker->parts, maker->count);
	return measure_end(call, status);
}

static Status
read_txn(RpcCall *call)
{
	SharedSnapshot *shared;
	ReadTxn *read;
	Status status = snapshot_for_read(call, is_serializable(call->request), &shared);

	if (status != RUSD_OK)
		return status;
	if (!response_admit(call, READ_MEMORY))
		return response_wait(call);
	read = arena_zalloc(&call->arena, sizeof(*read));
	if (read == NULL)
		return RUSD_MEMORY_EXCEEDED;
	read->measuring.shared = shared;
	read->walk = (Walk){.measuring = &read->measuring,
						.snapshot = &shared->snapshot,
						.main = shared->snapshot.root.revision + 1};
	call->measuring = &read->measuring;
	status = walk_prepare(&read->walk, call);
	return status == RUSD_OK ? measure_and_answer_txn(call) : status;
}

/* ==== a transaction that writes ==== */

typedef struct WriteTxn
{
	WriteAnswer answer;
	Walk walk;
	bool is_counted;
} WriteTxn;

static Status
measure_written(RpcCall *call)
{
	WriteTxn *write = (WriteTxn *) call->measuring;
	const Reply *reply = &write->answer.reply;
	Maker maker;
	Status status = RUSD_OK;

	if (!write->answer.measuring.is_sliced)
	{
		write->walk = (Walk){.measuring = &write->answer.measuring,
							 .snapshot = &write->answer.snapshot,
							 .main = reply_main(reply)};
		status = walk_prepare(&write->walk, call);
		write->walk.branches.given = TXN_CHOICES;
		write->walk.branches.given_bits = reply->value;
	}
	if (status == RUSD_OK)
		status = walk_choose(&write->walk);
	if (status == RUSD_OK)
		status = make_answer(&write->walk, reply->revision, &maker);
	if (status != RUSD_AGAIN && status != RUSD_MEMORY_EXCEEDED && !write->is_counted)
	{
		count_nodes(&write->walk);
		write->is_counted = true;
	}
	if (status != RUSD_OK)
		return status;
	write->answer.parts = maker.parts;
	write->answer.count = maker.count;
	write->answer.length = maker.length;
	return RUSD_OK;
}

static Status
write_replied(RpcCall *call, const Reply *reply)
{
	WriteTxn *write = (WriteTxn *) call->measuring;

	Check(call->held_revision != 0 || txn_answer_is_known(call->request));
	write->answer.measure = measure_written;
	return answer_write(call, reply, &write->answer);
}

static Status
write_txn(RpcCall *call)
{
	const TxnState *state = call->state;

	/* What the call needs to wait for its response is allocated before it can take effect. */
	if (call->measuring == NULL)
	{
		WriteTxn *write = arena_zalloc(&call->arena, sizeof(*write));

		if (write == NULL)
			return RUSD_MEMORY_EXCEEDED;
		call->measuring = &write->answer.measuring;
	}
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
	bool only_reads =
		only_ranges(txn->success, txn->n_success) && only_ranges(txn->failure, txn->n_failure);
	Status status;

	call->times.only_reads = only_reads;
	/* A learner that serves gets all transactions here, because intercept() does not look into them. */
	if (unlikely(rpc_control(call->rpc)->is_learner) && !only_reads)
		return RUSD_NOT_SUPPORTED_FOR_LEARNER;
	/* Like etcd, this checks the quota before it checks the transaction itself (TXN-1). */
	status = snapshot_current(call->rpc, &shared);
	if (status == RUSD_OK)
		status = quota_check_write(call->rpc, quota_cost_txn(txn));
	if (status == RUSD_NOSPACE)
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
