/*
 * workload.c
 *	  What clients want, and whether they get it in the end.
 *
 * test/sim/workload.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/port/crc32c.h"
#include "sim.h"
#include "storage/store/store.h"

#define OPS_WANTED 1000
/* Some are lost to times without a leader. */
#define OPS_AIMED_AT 1700
#define DISASTER_OPS 450
#define REPAIR_OPS 350

/* As etcd's enums number them. */
#define COMPARE_MOD_EQUAL 2

uint64_t
workload_gap(const World *world)
{
	uint64_t clients = (world->options.is_auto ? 3 : world->first_members) * SIM_CLIENTS;
	uint64_t ops = world->options.is_repairs || world->options.is_liveness ? REPAIR_OPS
				   : world->options.disasters                              ? DISASTER_OPS
																		   : OPS_AIMED_AT;

	return world->options.chaos_ns * clients / ops * 100 / world->options.op_percent;
}

static uint64_t
ops_wanted(const World *world)
{
	return world->options.disasters || world->options.is_liveness
			   ? 0
			   : OPS_WANTED * world->options.op_percent / 100;
}

static Bytes
key_bytes(char name[4], uint32_t key)
{
	snprintf(name, 4, "k%02u", key);
	return (Bytes){(const uint8_t *) name, 3};
}

/* Sixteen digits that tell the number, and now and then more than a cell has room for. */
static Bytes
value_bytes(World *world, uint64_t number, uint8_t *buffer, size_t size)
{
	uint64_t kind = sim_below(&world->work, 100);
	size_t length = 16 + (kind < 80   ? sim_below(&world->work, 100)
						  : kind < 98 ? sim_below(&world->work, 1000)
									  : sim_below(&world->work, size - 16));

	/* These do not pass an MTU black hole. */
	if (liveness_is_frozen(world) && number % 4 != 0)
		length = Max(length, size / 2);
	memset(buffer, 'x', length);
	snprintf((char *) buffer, 17, "%016" PRIx64, number);
	buffer[16] = 'x';
	return (Bytes){buffer, length};
}

static void
add_op(ClientOp *op, OpHeader header, Bytes key, Bytes value)
{
	static const Bytes nothing;

	op->length += op_encode(op->payload + op->length, &header, key, nothing, value);
	Check(op->length <= sizeof(op->payload));
}

/* If the key was not changed since: another value; else nothing, or another one all the same. */
static void
encode_txn(World *world, const Member *member, ClientOp *op, Bytes key)
{
	int64_t expected = model_modified(&member->history->model, op->key);
	uint32_t begin = op->length;
	bool has_else = sim_percent(&world->work, 30);
	uint8_t value[4200];
	OpHeader *txn = (OpHeader *) (void *) (op->payload + begin);
	OpHeader *jump;
	static const Bytes nothing;

	if (sim_percent(&world->work, 20))
		expected = (int64_t) sim_below(&world->work, (uint64_t) member->history->model.revision);
	add_op(op, (OpHeader){.kind = OP_TXN, .target = 1}, nothing, nothing);
	add_op(op, (OpHeader){.kind = OP_COMPARE, .target = COMPARE_MOD_EQUAL, .number = expected}, key,
		   nothing);
	add_op(op, (OpHeader){.kind = OP_PUT}, key, value_bytes(world, op->number, value, 1200));
	if (has_else)
	{
		jump = (OpHeader *) (void *) (op->payload + op->length);
		add_op(op, (OpHeader){.kind = OP_JUMP}, nothing, nothing);
		txn->number = op->length - begin;
		add_op(op, (OpHeader){.kind = OP_PUT}, key,
			   value_bytes(world, world->next_number++, value, 1200));
		jump->number = op->length - begin;
	}
	else
		txn->number = op->length - begin;
}

static void
add_body(ClientOp *op, const void *body, uint32_t length)
{
	memcpy(op->payload + op->length, body, length);
	op->length += length;
}

static void
encode(World *world, const Member *member, ClientOp *op)
{
	uint8_t value[4200];
	char name[4];
	char end[4];
	Bytes key = key_bytes(name, op->key);
	EntryCompact compact = {.revision = (int64_t) op->number};
	int64_t ttl = 2 + (world->options.disasters ? 0 : (int64_t) (op->number % 5));
	static const Bytes nothing;

	memset(op->payload, 0, sizeof(EntryHeader));
	op->length = sizeof(EntryHeader);
	/* Two users take turns, also over one connection. */
	op->piece = (ProposalPiece){.pages_needed = 16, .user = 1 + op->number % 2};
	switch (op->kind)
	{
		case OP_IS_PUT:
			op->piece.kind = ENTRY_PUT;
			/* Backends say so only if it is true.  raft must not rely on that. */
			op->piece.flags = PROPOSAL_GOES_ON;
			add_op(op, (OpHeader){.kind = OP_PUT}, key,
				   value_bytes(world, op->number, value, sizeof(value)));
			break;
		case OP_IS_DELETE:
			op->piece.kind = ENTRY_DELETE_RANGE;
			op->piece.flags = PROPOSAL_FREES_SPACE;
			op->length += op_encode(
				op->payload + op->length, &(OpHeader){.kind = OP_DELETE}, key,
				op->number == 0 ? nothing : key_bytes(end, (uint32_t) op->number), nothing);
			break;
		case OP_IS_TXN:
			op->piece.kind = ENTRY_TXN;
			op->piece.flags = PROPOSAL_GOES_ON;
			encode_txn(world, member, op, key);
			break;
		case OP_IS_COMPACT:
			op->piece.kind = ENTRY_COMPACT;
			op->piece.flags = PROPOSAL_FREES_SPACE;
			add_body(op, &compact, sizeof(compact));
			break;
		case OP_IS_MEMBER:
			op->piece.kind = ENTRY_MEMBER;
			op->length = member_encode(op->change, (uint32_t) (op->number - SIM_FIRST_ID),
									   op->is_learner, member->control.configuration_index,
									   op->payload, sizeof(op->payload));
			break;
		case OP_IS_GRANT:
			op->piece.kind = ENTRY_LEASE_GRANT;
			add_body(op, &(EntryLeaseGrant){(int64_t) op->number, ttl, ttl},
					 sizeof(EntryLeaseGrant));
			break;
		case OP_IS_REVOKE:
			op->piece.kind = ENTRY_LEASE_REVOKE;
			op->piece.flags = PROPOSAL_FREES_SPACE;
			add_body(op, &(EntryLeaseRevoke){.id = (int64_t) op->number}, sizeof(EntryLeaseRevoke));
			break;
		default:
			break;
	}
}

/* A member that something can be done with; SIM_MEMBERS: there is none. */
static uint32_t
draw_member(World *world, const Member *member, ModelMember what)
{
	uint32_t first = (uint32_t) sim_below(&world->work, SIM_ADDABLE);

	for (uint32_t i = 0; i < SIM_ADDABLE; i++)
	{
		if (member->history->model.members[(first + i) % SIM_ADDABLE] == what)
			return (first + i) % SIM_ADDABLE;
	}
	return SIM_MEMBERS;
}

/* What is told of: the number in op->number is the member's id. */
static bool
choose_change(World *world, const Member *member, ClientOp *op, SimEventKind *told)
{
	uint64_t share = sim_below(&world->work, 100);
	uint32_t voters = model_count_members(member->history, MODEL_VOTER);
	uint32_t number = SIM_MEMBERS;
	MemberAction action = MEMBER_ADD;
	bool is_learner = share < 40;

	if (chaos_is_left_out(world, CHAOS_CHANGES))
		return false;
	*told = SIM_ADD;
	if (share < 50 && voters < 7)
		number = world->options.disasters ? operator_free_number(member->history)
										  : draw_member(world, member, MODEL_NO_MEMBER);
	else if (share < 75)
	{
		number = draw_member(world, member, MODEL_LEARNER);
		action = MEMBER_PROMOTE;
		*told = SIM_PROMOTE;
	}
	else if (voters > (world->options.is_repairs ? 3 : 1))
	{
		number = draw_member(world, member, share < 95 ? MODEL_VOTER : MODEL_LEARNER);
		action = MEMBER_REMOVE;
		*told = SIM_REMOVE;
	}
	if (number == SIM_MEMBERS)
		return false;
	op->kind = OP_IS_MEMBER;
	op->number = world->members[number].id;
	op->change = action;
	op->is_learner = is_learner;
	return true;
}

/* Most leases are renewed for a while, and then left alone. */
static SimEventKind
choose_lease_op(World *world, const Member *member, ClientOp *op)
{
	uint64_t share = sim_below(&world->work, 100);

	op->number = model_draw_lease(member->history);
	if ((op->number == 0 || share < 20) && world->next_lease <= SIM_LEASES)
	{
		op->kind = OP_IS_GRANT;
		op->number = world->next_lease++;
		return SIM_GRANT;
	}
	if (op->number == 0 || share < 25)
		op->number = 1 + sim_below(&world->work, world->next_lease - 1);
	op->kind = share < 23 ? OP_IS_REVOKE : OP_IS_RENEWAL;
	return share < 23 ? SIM_REVOKE : SIM_RENEWAL;
}

static SimEventKind
choose_kind(World *world, const Member *member, ClientOp *op)
{
	/* Without a leader there are still reads, which wait for one. */
	uint64_t share = member->control.leader_id == 0 && world->first_members > 1
						 ? 565 + sim_below(&world->work, 430)
						 : sim_below(&world->work, 1000);
	SimEventKind told;

	op->number = 0;
	if (world->first_members > 1 &&
		share >= (world->options.is_repairs || world->options.is_liveness ? 988 : 995) &&
		choose_change(world, member, op, &told))
		return told;
	if (share < 300 || share < 480)
	{
		op->kind = share < 300 ? OP_IS_PUT : OP_IS_TXN;
		op->number = world->next_number++;
		return share < 300 ? SIM_PUT : SIM_TXN;
	}
	if (share < 550)
	{
		op->kind = OP_IS_DELETE;
		/* The end of a range, or 0 for a single key. */
		op->number = sim_below(&world->work, 4) == 0 ? SIM_KEYS - sim_below(&world->work, 5) : 0;
		return SIM_DELETE;
	}
	if (share < 565)
	{
		op->kind = OP_IS_COMPACT;
		op->number = (uint64_t) Max(
			member->history->model.revision - (int64_t) sim_below(&world->work, 100), 1);
		return SIM_COMPACT;
	}
	if (share >= 800 && share < 900)
		return choose_lease_op(world, member, op);
	op->kind = share < 900 ? OP_IS_READ : OP_IS_LOCAL_READ;
	return share < 900 ? SIM_READ : SIM_READ_LOCAL;
}

/* After the faults: a write and a read through every member, and nothing else. */
static bool
choose_proof(World *world, Member *member, ClientOp *op, SimEventKind *told)
{
	if (member->settled_put && member->settled_read)
		return false;
	op->kind = member->settled_put ? OP_IS_READ : OP_IS_PUT;
	*told = member->settled_put ? SIM_READ : SIM_PUT;
	op->number = member->settled_put ? 0 : world->next_number++;
	return true;
}

bool
workload_choose(Member *member, Client *client, ClientOp *op)
{
	World *world = member->world;
	SimEventKind told;
	uint64_t wanted = ops_wanted(world);

	if (world->options.is_auto && auto_choose(member, client, op))
		return true;
	if (world->options.is_auto && !member->control.ready)
		return false;
	op->key = (uint32_t) sim_below(&world->work, SIM_KEYS);
	if (member->history->model.members[member->number] != MODEL_VOTER)
	{
		/* Backends of learners offer nothing else. */
		op->kind = OP_IS_LOCAL_READ;
		told = SIM_READ_LOCAL;
	}
	else if (liveness_excludes(world, member->id) && !world->liveness.has_outside_clients)
		return false;
	else if (liveness_is_frozen(world))
	{
		op->kind = OP_IS_PUT;
		op->number = world->next_number++;
		told = SIM_PUT;
	}
	else if (world->options.disasters && operator_choose(member, op))
		told = op->change == MEMBER_ADD      ? SIM_ADD
			   : op->change == MEMBER_REMOVE ? SIM_REMOVE
											 : SIM_PROMOTE;
	else if (!world->healed || world->ops_begun < wanted)
		told = choose_kind(world, member, op);
	else if (!choose_proof(world, member, op, &told))
		return false;
	sim_tell(world, member, told, client->number,
			 op->kind == OP_IS_READ || op->kind == OP_IS_LOCAL_READ || op->kind == OP_IS_DELETE
				 ? op->key
				 : op->number);
	encode(world, member, op);
	return true;
}

/* ---- the end ---- */

static bool
lacks(World *world, const Member *member, const char *what)
{
	snprintf(world->lacking, sizeof(world->lacking), "m%u %s", member->number + 1, what);
	return true;
}

static bool
is_lacking(World *world, const Member *member)
{
	if (member->state != MEMBER_UP)
		return lacks(world, member, "does not run");
	if (!member->control.ready)
		return lacks(world, member, "does not serve");
	if (!member->settled_put)
		return lacks(world, member, "has completed no write since the faults ended");
	if (!member->settled_read)
		return lacks(world, member, "has completed no linearizable read since the faults ended");
	return false;
}

/* Of all records but the keys: leases, members, users and so on. */
static Status
hash_records(const Snapshot *snapshot, uint32_t *value)
{
	TreeCursor cursor;
	Status status =
		tree_seek(&cursor, snapshot->access, snapshot->root.system, &(TreeKey){.hi = 0});

	for (; status == RUSD_OK; status = tree_next(&cursor))
	{
		*value = crc32c(*value, inline_key(&cursor.cell).data, cursor.cell.key_inline.length);
		*value = crc32c(*value, inline_value(&cursor.cell).data, cursor.cell.value_inline.length);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/*
 * The trees of keys and their history may differ between members: a put over a deleted key names the
 * deletion only if that is not removed yet.
 */
static bool
content_hash(Member *member, uint32_t *result)
{
	PageAccess access = member_access(member, PROC_PAGER);
	Snapshot snapshot;
	HashKv *hash = NULL;
	uint32_t value = 0;
	int64_t revision;
	int64_t compacted;
	Status status = snapshot_pin(&access, &snapshot);

	Check(status == RUSD_OK);
	status = hash_kv_begin(&snapshot, 0, true, &hash);
	if (status == RUSD_OK)
	{
		while ((status = hash_kv_step(hash, &value, &compacted, &revision)) == RUSD_AGAIN)
			continue;
		hash_kv_end(hash);
	}
	if (status == RUSD_OK)
		status = hash_records(&snapshot, &value);
	snapshot_unpin(&snapshot);
	if (status != RUSD_OK)
		member_read_failed(member, "a hash of the store", status);
	*result = value;
	return status == RUSD_OK;
}

bool
workload_has_progress(World *world)
{
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
	{
		const Member *member = &world->members[i];

		if (world->history->model.members[i] == MODEL_VOTER && is_lacking(world, member))
			return false;
		if (model_has_member(world->history, i) && member->state == MEMBER_UP &&
			repair_is_pending(member))
			return !lacks(world, member, "has not finished its repair");
		if (model_has_member(world->history, i) &&
			(member->state != MEMBER_UP ||
			 atomic_load(&member->shm->positions->applied_index) != world->history->check.count))
			return !lacks(world, member, "has not applied all that is committed");
	}
	return true;
}

bool
workload_is_settled(World *world)
{
	RootState root;
	uint32_t first = 0;

	if (world->ops_begun < ops_wanted(world))
	{
		snprintf(world->lacking, sizeof(world->lacking), "only %" PRIu64 " operations were begun",
				 world->ops_begun);
		return false;
	}
	if (!workload_has_progress(world) || !key_is_distributed(world))
		return false;
	if (model_draw_lease(world->history) != 0)
	{
		snprintf(world->lacking, sizeof(world->lacking), "a lease that nobody renews is there");
		return false;
	}
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		if (!model_has_member(world->history, i))
			continue;
		shm_root_read(world->members[i].shm, &root);
		if (root.compaction_done != root.compacted)
			return !lacks(world, &world->members[i], "has not removed all that is compacted");
	}
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		uint32_t hash;

		if (!model_has_member(world->history, i))
			continue;
		if (!content_hash(&world->members[i], &hash))
			return !lacks(world, &world->members[i], "cannot read its store");
		if (first == 0)
			first = hash;
		if (hash != first)
			sim_violation(world, &world->members[i], "state machine safety",
						  "its store is not that of the others");
	}
	return true;
}
