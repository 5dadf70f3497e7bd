/*
 * accounts.c
 *	  Attributes the calls of one connection to their clients, and delays those over a limit.
 *
 * A proxy multiplexes many users over one connection, so a limit must never block the connection.
 * Each client has an Account with its own queues:
 *
 *	LIST_CPU	new calls while the client is over its CPU share (ipc/cores.h)
 *	LIST_SHARE	writes while the client holds its share of the connection's reply places
 *
 * src/backend/api/rpc/accounts.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
#include "base/utils/config.h"

/*
 * A dynamic threshold (Choudhury and Hahne): a client may hold this many times the reply places
 * that are free.  That is 89% for a lone client, and leaves some for the next.
 */
#define PLACES_FACTOR 8

/* ---- attribution ---- */

static uint64_t
working_ns(const Rpc *rpc, uint64_t now_ns)
{
	return now_ns - rpc->access->waited_ns;
}

void
accounts_start_clock(Rpc *rpc, uint64_t now_ns)
{
	rpc->running_since_ns = working_ns(rpc, now_ns);
}

void
accounts_stop_clock(Rpc *rpc, uint64_t now_ns)
{
	if (rpc->running_since_ns != 0)
		rpc->running->cpu.worked_ns += working_ns(rpc, now_ns) - rpc->running_since_ns;
	rpc->running_since_ns = 0;
}

void
account_switch(Rpc *rpc, Account *account)
{
	if (rpc->running_since_ns != 0)
	{
		uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

		accounts_stop_clock(rpc, now_ns);
		accounts_start_clock(rpc, now_ns);
	}
	rpc->running = account;
}

Account *
account_find(Rpc *rpc, ClientId client)
{
	Account **link = &rpc->anonymous.next;

	if (likely(rpc->running->client == client))
		return rpc->running;
	if (client == rpc->anonymous.client)
		return &rpc->anonymous;
	while (*link != NULL && (*link)->client != client)
		link = &(*link)->next;
	if (*link != NULL || !rpc->budget->take(rpc->budget, sizeof(Account)))
		return *link;
	*link = calloc(1, sizeof(Account));
	if (*link == NULL)
		rpc->budget->give(rpc->budget, sizeof(Account));
	else
		(*link)->client = client;
	return *link;
}

void
account_add_watches(Account *account, int32_t count)
{
	account->watches += (uint32_t) count;
	if (account->usage != NULL)
		atomic_store_explicit(&account->usage->watches, account->watches, memory_order_relaxed);
}

void
account_assign(RpcCall *call, Account *account)
{
	if (call->account == account)
		return;
	Assert(call->list != LIST_CPU && call->list != LIST_SHARE && !call_is_writing(call));
	call->account->calls--;
	account_add_watches(call->account, -(int32_t) call->watches);
	call->account = account;
	account->calls++;
	account_add_watches(account, (int32_t) call->watches);
}

/* Users beyond the capacity of the table are not counted. */
void
account_publish(Rpc *rpc, Account *account)
{
	BackendArea *area = rpc->area;
	uint32_t end = atomic_load_explicit(&area->user_count, memory_order_relaxed), place = 0;

	rpc->latest = account;
	if (likely(account->usage != NULL || client_user(account->client) == 0))
		return;
	while (place < end && atomic_load_explicit(&area->users[place].user, memory_order_relaxed) != 0)
		place++;
	if (place == CONNECTION_USERS)
		return;
	account->usage = &area->users[place];
	account_add_watches(account, 0);
	atomic_store_explicit(&account->usage->user, client_user(account->client),
						  memory_order_release);
	atomic_store_explicit(&area->user_count, Max(end, place + 1), memory_order_release);
}

static void
unpublish(Account *account)
{
	if (account->usage != NULL)
		atomic_store_explicit(&account->usage->user, 0, memory_order_relaxed);
	account->usage = NULL;
}

static void
free_account(Rpc *rpc, Account **link)
{
	Account *account = *link;

	unpublish(account);
	*link = account->next;
	free(account);
	rpc->budget->give(rpc->budget, sizeof(Account));
}

void
accounts_free(Rpc *rpc)
{
	while (rpc->anonymous.next != NULL)
		free_account(rpc, &rpc->anonymous.next);
}

/* An idle account is kept for a while, or alternating between users would clear the CPU debt. */
void
accounts_tidy(Rpc *rpc)
{
	for (Account **link = &rpc->anonymous.next; *link != NULL;)
	{
		Account *account = *link;
		bool is_idle = account->calls == 0 && account != rpc->latest;

		if (is_idle)
			unpublish(account);
		if (is_idle && account != rpc->running &&
			rpc->now_ns >= account->cpu.noted_ns + CORES_ALONE_NS)
			free_account(rpc, link);
		else
			link = &account->next;
	}
}

/* ---- limits ---- */

/* A throttled account pays after its calls have run again.  Otherwise they could starve. */
void
accounts_charge(Rpc *rpc, uint32_t cores, uint64_t now_ns)
{
	if (!config.fair_scheduling || rpc->listener != LISTENER_CLIENT)
		return;
	for (Account *account = &rpc->anonymous; account != NULL; account = account->next)
	{
		uint64_t pause_ns;

		if (account_is_throttled(rpc, account))
			continue;
		pause_ns = cores_pay(rpc->shm->cores, &account->cpu, account->client, cores, now_ns);
		if (likely(pause_ns == 0))
			continue;
		account->resume_ns = now_ns + pause_ns;
		count(rpc->area, COUNTER_PAUSED, 1);
	}
}

Status
account_admit_call(RpcCall *call)
{
	bool is_new = !call->is_accounted;

	call->is_accounted = true;
	account_run(call);
	if (!is_new)
		return call->list == LIST_CPU ? RUSD_AGAIN : RUSD_OK;
	call->account->cpu.has_asked = true;
	if (likely(!account_is_throttled(call->rpc, call->account)) || call->stage != CALL_ASKED ||
		call_has_requests(call))
		return RUSD_OK;
	call_to_list(call, LIST_CPU);
	return RUSD_AGAIN;
}

static bool
has_place(const Rpc *rpc, const Account *account)
{
	uint32_t places = REPLY_PLACES - PLACES_FOR_QUESTIONS;

	return account->writes < PLACES_FACTOR * (places - Min(places, rpc->writes)) &&
		   (account->writes_max == 0 || account->writes < account->writes_max);
}

bool
account_admits_write(const RpcCall *call)
{
	const Account *account = call->account;

	return call->has_ticket || call->stage != CALL_ASKED ||
		   ((account->for_share.first == NULL || call->has_queued) &&
			has_place(call->rpc, account));
}

static RpcCall *
first_runnable(const Rpc *rpc, const Account *account)
{
	if (account->for_share.first != NULL && has_place(rpc, account))
		return account->for_share.first;
	return account_is_throttled(rpc, account) ? NULL : account->for_cpu.first;
}

/* The client with the fewest writes goes first, so none starves when all places are taken. */
RpcCall *
accounts_next_call(Rpc *rpc)
{
	RpcCall *next = NULL;

	for (const Account *account = &rpc->anonymous; account != NULL; account = account->next)
	{
		RpcCall *call = first_runnable(rpc, account);

		if (call != NULL && (next == NULL || account->writes < next->account->writes))
			next = call;
	}
	if (next == NULL)
		return NULL;
	next->has_queued |= next->list == LIST_SHARE;
	call_to_list(next, LIST_NONE);
	return next;
}

uint64_t
accounts_due(const Rpc *rpc)
{
	uint64_t due_ns = UINT64_MAX;

	for (const Account *account = &rpc->anonymous; account != NULL; account = account->next)
		if (first_runnable(rpc, account) != NULL)
			return 0;
		else if (account_is_throttled(rpc, account))
			due_ns = Min(due_ns, account->resume_ns);
	return due_ns;
}
