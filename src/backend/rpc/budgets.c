/*
 * budgets.c
 *	  Refuses what would exceed a budget, where waiting does not help.
 *
 * Byte budgets are checked by the store (store/bytebudget.c).
 *
 * src/backend/rpc/budgets.c
 */
#include "rusd.h"

#include "ipc/slot.h"
#include "rpc/identity.h"
#include "rpc/rpc.h"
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
