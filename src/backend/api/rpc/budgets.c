/*
 * budgets.c
 *	  Enforces quotas and rate limits by rejecting requests that waiting would not help.
 *
 * Byte budgets are checked by the store (store/write/quota.c).
 *
 * src/backend/api/rpc/budgets.c
 */
#include "rusd.h"

#include "api/rpc/identity.h"
#include "api/rpc/rpc.h"
#include "base/ipc/reachability.h"
#include "base/ipc/slot.h"
#include "base/utils/units.h"
#include "base/utils/utf8.h"

/* ---- refusals ---- */

/* Longer names are truncated in error messages. */
#define NAME_DISPLAY_BYTES 64

const char *
refusal_text(const Rpc *rpc, Status status)
{
	return unlikely(status == RUSD_BUDGET_EXCEEDED || status == RUSD_BUDGET_BUSY)
			   ? rpc->exceeded
			   : status_text(status);
}

Status
budget_refuse(Rpc *rpc, const BudgetState *budget, BudgetLimit limit)
{
	static const uint32_t counters[BUDGET_LIMITS] = {
		[BUDGET_BYTES] = COUNTER_BUDGET_BYTES,
		[BUDGET_WRITES] = COUNTER_BUDGET_WRITES,
		[BUDGET_WATCHES] = COUNTER_BUDGET_WATCHES,
		[BUDGET_CONNECTIONS] = COUNTER_BUDGET_CONNECTIONS,
	};
	size_t name_length = Min(budget->length, NAME_DISPLAY_BYTES);
	char name[UTF8_SHOWN_BYTES(NAME_DISPLAY_BYTES)];
	char limit_text[UNITS_TEXT_SIZE];

	(void) utf8_show(budget->name, name_length, name);
	if (limit == BUDGET_BYTES)
		(void) size_round(limit_text, (int64_t) Min(budget->limits[limit], INT64_MAX));
	else
		(void) snprintf(limit_text, sizeof(limit_text), "%" PRIu64 " %s", budget->limits[limit],
						budget_limit_name(limit));
	(void) snprintf(rpc->exceeded, sizeof(rpc->exceeded),
					"rusd: the budget of %s %s%s is used up: %s", budget_of_name(budget->of), name,
					name_length < budget->length ? "..." : "", limit_text);
	count(rpc->area, counters[limit], 1);
	return RUSD_BUDGET_EXCEEDED;
}

/* ---- budgets of users ---- */

/*
 * A rate-limited user's writes hold their reply slots for a long time.  It gets only as many slots
 * as its rate turns over this many times per second, and further writes wait in the backend.
 */
#define TURNOVERS_PER_SECOND 8
#define REPLY_SLOTS_MIN 2
/* Its waiting writes may take this fraction of --backend-memory on one connection. */
#define QUEUE_DIVISOR 32

static Status
refuse_retryable(Rpc *rpc, const BudgetState *budget, BudgetLimit limit)
{
	(void) budget_refuse(rpc, budget, limit);
	return RUSD_BUDGET_BUSY;
}

static uint64_t
count_in_area(const BackendArea *area, uint32_t user, BudgetLimit limit)
{
	uint32_t users = atomic_load_explicit(&area->user_count, memory_order_acquire);
	uint64_t sum = 0;

	for (uint32_t i = 0; i < Min(users, CONNECTION_USERS); i++)
		if (atomic_load_explicit(&area->users[i].user, memory_order_acquire) == user)
			sum += limit == BUDGET_CONNECTIONS
					   ? 1
					   : atomic_load_explicit(&area->users[i].watches, memory_order_relaxed);
	return sum;
}

uint64_t
budgets_count(const Rpc *rpc, uint32_t user, BudgetLimit limit)
{
	const Shm *shm = rpc->shm;
	uint32_t end = shm_end_of_backends(&shm->layout);
	uint64_t sum = 0;

	for (uint32_t slot = slot_next_live(shm, shm_first_backend(&shm->layout)); slot < end;
		 slot = slot_next_live(shm, slot + 1))
		sum += count_in_area(shm->areas[slot], user, limit);
	return sum;
}

/* [session-13] Returns true while a connection that holds some of the budget may be about to close. */
static bool
check_holders(const Rpc *rpc, uint32_t user, BudgetLimit limit)
{
	const Shm *shm = rpc->shm;
	uint32_t end = shm_end_of_backends(&shm->layout);
	bool is_pending = false;

	for (uint32_t slot = slot_next_live(shm, shm_first_backend(&shm->layout)); slot < end;
		 slot = slot_next_live(shm, slot + 1))
		if (count_in_area(shm->areas[slot], user, limit) > 0)
			is_pending |= reachability_request(shm, slot, rpc->now_ns);
	return is_pending;
}

static bool
is_exhausted(const Rpc *rpc, Bytes name, BudgetLimit limit, BudgetState *budget)
{
	return budget_of_user(rpc->shm, name, budget) && budget->limits[limit] != BUDGET_NONE &&
		   budgets_count(rpc, budget->user, limit) >= budget->limits[limit];
}

static void
read_write_budget(const Rpc *rpc, Account *account, Bytes name)
{
	uint64_t changes = budgets_change_count(rpc->shm);
	BudgetState budget;

	if (likely(changes == account->budgets_seen))
		return;
	account->budgets_seen = changes;
	account->writes_max = 0;
	if (budget_of_user(rpc->shm, name, &budget) && budget.limits[BUDGET_WRITES] != BUDGET_NONE)
		account->writes_max = (uint32_t) Min(
			Max(budget.limits[BUDGET_WRITES] / TURNOVERS_PER_SECOND, REPLY_SLOTS_MIN),
			OPEN_REQUESTS_MAX);
}

Status
budgets_admit_connection(RpcCall *call, Bytes name)
{
	Rpc *rpc = call->rpc;
	Account *account = call->account;
	BudgetState budget;

	if (client_user(account->client) != 0)
	{
		read_write_budget(rpc, account, name);
		if (account->usage == NULL && budgets_exist(rpc->shm) &&
			is_exhausted(rpc, name, BUDGET_CONNECTIONS, &budget))
		{
			if (check_holders(rpc, budget.user, BUDGET_CONNECTIONS) &&
				rpc->now_ns < call->begun_ns + REACHABILITY_WAIT_NS)
				return RUSD_AGAIN;
			/* The last holder to be checked may have closed since the count. */
			if (is_exhausted(rpc, name, BUDGET_CONNECTIONS, &budget))
				return refuse_retryable(rpc, &budget, BUDGET_CONNECTIONS);
		}
	}
	account_publish(rpc, account);
	return RUSD_OK;
}

Status
budgets_admit_watch(const RpcCall *call, bool is_final)
{
	BudgetState budget;

	if (likely(!budgets_exist(call->rpc->shm)) || call->verdict.user == 0 ||
		!is_exhausted(call->rpc, identity_name(call), BUDGET_WATCHES, &budget))
		return RUSD_OK;
	if (call->watches >= budget.limits[BUDGET_WATCHES])
		return budget_refuse(call->rpc, &budget, BUDGET_WATCHES);
	(void) check_holders(call->rpc, budget.user, BUDGET_WATCHES);
	return is_final ? refuse_retryable(call->rpc, &budget, BUDGET_WATCHES) : RUSD_BUDGET_BUSY;
}

Status
budgets_queue_write(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	BudgetState budget;

	if (call->account->writes_max != 0 &&
		call->account->queued_bytes > rpc->shm->layout.backend_memory / QUEUE_DIVISOR &&
		budget_of_user(rpc->shm, identity_name(call), &budget))
		return refuse_retryable(rpc, &budget, BUDGET_WRITES);
	call_to_list(call, LIST_SHARE);
	account_enlist(rpc, call->account, ACCOUNTS_WAITING);
	return RUSD_AGAIN;
}
