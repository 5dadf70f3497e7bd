/*
 * budgets.c
 *	  Refuses what would exceed a budget, where waiting does not help.
 *
 * Nothing is checked when an entry is applied, so that members cannot differ.  So what is under way
 * may exceed a budget: proposals of other backends, and those that the newest root does not have yet.
 *
 * src/backend/rpc/budgets.c
 */
#include "rusd.h"

#include "ipc/slot.h"
#include "rpc/identity.h"
#include "rpc/rpc.h"
#include "store/usage.h"
#include "utils/units.h"
#include "utils/utf8.h"

/* ---- refusals ---- */

/* So many bytes of a name are shown. */
#define SHOWN_BYTES 64

const char *
refusal_text(const Rpc *rpc, Status status)
{
	return unlikely(status == RUSD_BUDGET_EXCEEDED) ? rpc->exceeded : status_text(status);
}

Status
budget_refuse(Rpc *rpc, const BudgetState *budget, BudgetLimit limit)
{
	static const uint32_t counters[BUDGET_LIMITS] = {
		[BUDGET_BYTES] = COUNTER_BUDGET_BYTES,
		[BUDGET_WATCHES] = COUNTER_BUDGET_WATCHES,
		[BUDGET_CONNECTIONS] = COUNTER_BUDGET_CONNECTIONS,
	};
	size_t shown = Min(budget->length, SHOWN_BYTES);
	char name[UTF8_SHOWN_BYTES(SHOWN_BYTES)];
	char most[UNITS_TEXT_SIZE];

	(void) utf8_show(budget->name, shown, name);
	if (limit == BUDGET_BYTES)
		(void) size_round(most, (int64_t) Min(budget->limits[limit], INT64_MAX));
	else
		(void) snprintf(most, sizeof(most), "%" PRIu64 " %s", budget->limits[limit],
						budget_limit_name(limit));
	(void) snprintf(rpc->exceeded, sizeof(rpc->exceeded),
					"rusd: the budget of %s %s%s is used up: %s", budget_of_name(budget->of), name,
					shown < budget->length ? "..." : "", most);
	count(rpc->area, counters[limit], 1);
	return RUSD_BUDGET_EXCEEDED;
}

/* ---- bytes of a prefix ---- */

/* What a new key takes besides its own bytes and those of its value: revisions, lease, lengths. */
#define MORE_BYTES 32
/*
 * What was let pass counts for no longer than this without a new root.  raft may have refused it, and if
 * nobody else writes there is none.
 */
#define STORED_NS UINT64_C(1000000000)

/* How many bytes does the put add to what is stored now?  A shorter value adds none. */
static Status
growth_of(const Snapshot *snapshot, const Op *op, uint64_t *growth)
{
	RangeItem item;
	Status status = range_get(snapshot, op->key, INT64_MAX, 0, &item);

	*growth = 0;
	if (status == RUSD_NOT_FOUND)
	{
		*growth = op->key.length + op->value.length + MORE_BYTES;
		return RUSD_OK;
	}
	if (status == RUSD_OK && (op->header->flags & OP_IGNORE_VALUE) == 0 &&
		op->value.length > item.value_length)
		*growth = op->value.length - item.value_length;
	return status;
}

/*
 * A heartbeat has a time or a number in its value, whose length differs by some bytes.  It goes on however much
 * is stored.  So that such steps do not add up, its length is compared with that of the oldest version that is
 * left.  Returns RUSD_BUDGET_EXCEEDED if the put is no heartbeat.
 */
static Status
judge_heartbeat(const Snapshot *snapshot, const Op *op, uint64_t growth)
{
	RangeItem item;
	int64_t oldest;
	Status status;

	if (growth >= MORE_BYTES)
		return RUSD_BUDGET_EXCEEDED;
	status = range_get(snapshot, op->key, INT64_MAX, 0, &item);
	if (status != RUSD_OK)
		return status;
	oldest = Max(snapshot->root.compacted, item.create_revision);
	if (oldest < item.mod_revision)
		status = range_get(snapshot, op->key, oldest + 1, 0, &item);
	if (status == RUSD_OK && op->value.length >= item.value_length + MORE_BYTES)
		status = RUSD_BUDGET_EXCEEDED;
	return status;
}

/* Returns where the bytes of this budget are kept, or may replace those of another one. */
static StoredBytes *
place_of(Rpc *rpc, uint64_t id)
{
	StoredBytes *oldest = rpc->stored;

	for (size_t i = 0; i < lengthof(rpc->stored); i++)
	{
		if (rpc->stored[i].budget == id)
			return &rpc->stored[i];
		if (rpc->stored[i].read_ns < oldest->read_ns)
			oldest = &rpc->stored[i];
	}
	return oldest;
}

/*
 * Returns what the prefix stores.  Requests of one turn see the same root, so what they add is counted
 * here until there is a newer one.
 */
static Status
stored_by(Rpc *rpc, const Snapshot *snapshot, const BudgetState *budget, uint64_t id,
		  uint64_t **bytes)
{
	StoredBytes *stored = place_of(rpc, id);
	UsageSize size;
	Status status;

	*bytes = &stored->bytes;
	if (stored->budget == id && stored->root == snapshot->root.number &&
		rpc->now_ns - stored->read_ns < STORED_NS)
		return RUSD_OK;
	status = usage_live(snapshot, (Bytes){budget->name, budget->length}, &size);
	if (status == RUSD_OK)
		*stored = (StoredBytes){.budget = id,
								.root = snapshot->root.number,
								.bytes = size.live_bytes,
								.read_ns = rpc->now_ns};
	return status;
}

/*
 * Does the put fit into the budgets of all prefixes of its key?  If not, returns RUSD_BUDGET_EXCEEDED,
 * and `budget` is the one that it exceeds.
 */
static Status
judge_growth(Rpc *rpc, const Snapshot *snapshot, const Op *op, BudgetState *budget)
{
	Bytes prefix = op->key;
	uint64_t growth, id;
	Status status;

	if (!budget_of_key(rpc->shm, prefix, budget, &id))
		return RUSD_OK;
	status = growth_of(snapshot, op, &growth);
	if (status != RUSD_OK || growth == 0)
		return status;
	do
	{
		uint64_t *bytes;

		status = stored_by(rpc, snapshot, budget, id, &bytes);
		if (status != RUSD_OK)
			return status;
		*bytes += growth;
		if (*bytes > budget->limits[BUDGET_BYTES])
			status = judge_heartbeat(snapshot, op, growth);
		if (status != RUSD_OK)
			return status;
		/* A shorter prefix of the key may have a budget too. */
		prefix.length = budget->length - 1;
	} while (budget_of_key(rpc->shm, prefix, budget, &id));
	return RUSD_OK;
}

Status
budgets_judge_puts(Rpc *rpc, const Snapshot *snapshot, const uint8_t *ops, size_t length,
				   BudgetState *exceeded)
{
	StoredBytes before[lengthof(rpc->stored)];
	Status status = RUSD_OK;
	Op op;

	memcpy(before, rpc->stored, sizeof(before));
	for (uint32_t offset = 0; offset < length && status == RUSD_OK; offset = op.next)
	{
		op_at(ops, offset, &op);
		if (op.header->kind == OP_PUT)
			status = judge_growth(rpc, snapshot, &op, exceeded);
	}
	/* The puts before this one were counted, but are refused too. */
	if (status != RUSD_OK)
		memcpy(rpc->stored, before, sizeof(before));
	return status;
}

/* ---- watches and connections of a user ---- */

/* As other processes see them, the names of users have a limited length. */
static bool
is_shown_as(const ClientFacts *facts, Bytes name)
{
	size_t length = Min(name.length, sizeof(facts->user) - 1);

	return facts->user[length] == '\0' && memcmp(facts->user, name.data, length) == 0;
}

uint64_t
budgets_count(const Rpc *rpc, Bytes name, BudgetLimit limit)
{
	const Shm *shm = rpc->shm;
	uint32_t end = shm_end_of_backends(&shm->layout);
	uint64_t sum = 0;
	ClientFacts facts;

	for (uint32_t slot = slot_next_live(shm, shm_first_backend(&shm->layout)); slot < end;
		 slot = slot_next_live(shm, slot + 1))
	{
		const BackendArea *area = shm->areas[slot];

		if (!shown_client_read(&area->client, &facts) || !is_shown_as(&facts, name))
			continue;
		sum += limit == BUDGET_CONNECTIONS
				   ? 1
				   : atomic_load_explicit(&area->gauges[GAUGE_WATCHERS], memory_order_relaxed);
	}
	return sum;
}

static Status
judge_one_more(Rpc *rpc, Bytes name, BudgetLimit limit)
{
	BudgetState budget;

	if (!budget_of_user(rpc->shm, name, &budget) || budget.limits[limit] == BUDGET_NONE ||
		budgets_count(rpc, name, limit) < budget.limits[limit])
		return RUSD_OK;
	return budget_refuse(rpc, &budget, limit);
}

Status
budgets_judge_user(Rpc *rpc, const Identity *who)
{
	/* The connection counts from the first request on that names the user. */
	if (who->is_admin || is_shown_as(&rpc->client, who->name))
		return RUSD_OK;
	return judge_one_more(rpc, who->name, BUDGET_CONNECTIONS);
}

Status
budgets_judge_watch(const RpcCall *call)
{
	if (likely(!budgets_exist(call->rpc->shm)) || call->verdict.user == 0)
		return RUSD_OK;
	return judge_one_more(call->rpc, identity_name(call), BUDGET_WATCHES);
}
