/*
 * accounts.c
 *	  Attributes the calls of one connection to their clients, and delays those over a limit.
 *
 * A proxy multiplexes many users over one connection, so a limit must never block the connection.
 * Each client has an Account with its own queues:
 *
 *	LIST_CPU	new calls while the client is over its CPU share (ipc/cputhrottle.h)
 *	LIST_SHARE	writes while the client holds its share of the connection's reply slots
 *
 * The cost of a call does not grow with the number of accounts: a hash table finds them, and each loop
 * visits only the AccountList that concerns it.
 *
 * src/backend/api/rpc/accounts.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
#include "base/utils/config.h"

/*
 * A dynamic threshold (Choudhury and Hahne): a client may hold this many times the number of free
 * reply slots.  That is 89% for a lone client, and leaves some for the next.
 */
#define REPLY_SLOT_FACTOR 8

StaticAssert(CONNECTION_USERS % 64 == 0, "Rpc.published has whole words");

/* ---- lists ---- */

void
accounts_init(Rpc *rpc)
{
	rpc->anonymous.client = CLIENT_UNKNOWN;
	rpc->running = &rpc->anonymous;
	hash_table_init(&rpc->accounts, rpc->budget);
	for (int list = 0; list < ACCOUNT_LISTS; list++)
		TAILQ_INIT(&rpc->account_lists[list]);
}

static void
account_delist(Rpc *rpc, Account *account, AccountList list)
{
	if (!account->is_listed[list])
		return;
	account->is_listed[list] = false;
	TAILQ_REMOVE(&rpc->account_lists[list], account, links[list]);
}

static void
account_move_to_tail(Rpc *rpc, Account *account, AccountList list)
{
	account_delist(rpc, account, list);
	account_enlist(rpc, account, list);
}

/* Removes the first account of a list and returns it, or returns NULL. */
static Account *
accounts_pop(Rpc *rpc, AccountList list)
{
	Account *account = TAILQ_FIRST(&rpc->account_lists[list]);

	if (account != NULL)
		account_delist(rpc, account, list);
	return account;
}

/* ---- attribution ---- */

void
accounts_start_clock(Rpc *rpc, uint64_t now_ns)
{
	rpc->running_since_ns = working_ns(rpc, now_ns);
	traffic_start_clock(rpc, now_ns);
}

void
accounts_stop_clock(Rpc *rpc, uint64_t now_ns)
{
	if (rpc->running_since_ns != 0)
		rpc->running->cpu.worked_ns += working_ns(rpc, now_ns) - rpc->running_since_ns;
	rpc->running_since_ns = 0;
	traffic_stop_clock(rpc, now_ns);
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
	account_enlist(rpc, rpc->running, ACCOUNTS_UNCHARGED);
	account_enlist(rpc, rpc->running, ACCOUNTS_RELEASED);
	rpc->running = account;
}

Account *
account_find(Rpc *rpc, ClientId client)
{
	Account *account;

	if (likely(rpc->running->client == client))
		return rpc->running;
	if (client == rpc->anonymous.client)
		return &rpc->anonymous;
	/* The lower half is a serial number or a checksum, so it serves as the hash. */
	for (HashNode *node = hash_table_chain(&rpc->accounts, (uint32_t) client); node != NULL;
		 node = node->next)
		if (((Account *) node)->client == client)
			return (Account *) node;
	if (!rpc->budget->take(rpc->budget, sizeof(Account)))
		return NULL;
	account = calloc(1, sizeof(Account));
	if (account == NULL)
	{
		rpc->budget->give(rpc->budget, sizeof(Account));
		return NULL;
	}
	account->client = client;
	hash_table_insert(&rpc->accounts, &account->node, (uint32_t) client);
	account_enlist(rpc, account, ACCOUNTS_RELEASED);
	return account;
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
	account_release(call);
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
	uint32_t end = atomic_load_explicit(&area->user_count, memory_order_relaxed), word = 0, index;

	if (unlikely(rpc->latest != account) && rpc->latest != NULL)
		account_enlist(rpc, rpc->latest, ACCOUNTS_RELEASED);
	rpc->latest = account;
	if (likely(account->usage != NULL || client_user(account->client) == 0))
		return;
	while (word < lengthof(rpc->published) && rpc->published[word] == UINT64_MAX)
		word++;
	if (word == lengthof(rpc->published))
		return;
	index = 64 * word + (uint32_t) __builtin_ctzll(~rpc->published[word]);
	rpc->published[word] |= UINT64_C(1) << index % 64;
	account->usage = &area->users[index];
	account_add_watches(account, 0);
	atomic_store_explicit(&account->usage->user, client_user(account->client),
						  memory_order_release);
	atomic_store_explicit(&area->user_count, Max(end, index + 1), memory_order_release);
}

static void
unpublish(Rpc *rpc, Account *account)
{
	size_t index;

	if (account->usage == NULL)
		return;
	index = (size_t) (account->usage - rpc->area->users);
	rpc->published[index / 64] &= ~(UINT64_C(1) << index % 64);
	atomic_store_explicit(&account->usage->user, 0, memory_order_relaxed);
	account->usage = NULL;
}

static void
free_account(Rpc *rpc, Account *account)
{
	Assert(account != &rpc->anonymous && account->calls == 0);
	unpublish(rpc, account);
	for (int list = 0; list < ACCOUNT_LISTS; list++)
		account_delist(rpc, account, (AccountList) list);
	hash_table_remove(&rpc->accounts, &account->node);
	free(account);
	rpc->budget->give(rpc->budget, sizeof(Account));
}

static bool
account_is_idle(const Rpc *rpc, const Account *account)
{
	return account->calls == 0 && account != rpc->latest && account != &rpc->anonymous;
}

/* An idle account is kept for a while, or alternating between users would clear the CPU debt. */
void
accounts_free_idle(Rpc *rpc)
{
	Account *account;

	while ((account = accounts_pop(rpc, ACCOUNTS_RELEASED)) != NULL)
		if (account_is_idle(rpc, account))
		{
			unpublish(rpc, account);
			account->idle_ns = rpc->now_ns;
			account_move_to_tail(rpc, account, ACCOUNTS_IDLE);
		}
	/* An account that is in use again will come back through ACCOUNTS_RELEASED. */
	while ((account = TAILQ_FIRST(&rpc->account_lists[ACCOUNTS_IDLE])) != NULL &&
		   rpc->now_ns >= account->idle_ns + CPU_CONTENTION_WINDOW_NS)
		if (account_is_idle(rpc, account) && account != rpc->running)
			free_account(rpc, account);
		else
			account_delist(rpc, account, ACCOUNTS_IDLE);
}

void
accounts_free(Rpc *rpc)
{
	/* Removals shrink the table, which moves nodes into buckets that were emptied before. */
	for (uint32_t bucket = 0; rpc->accounts.count > 0;)
	{
		HashNode *node = hash_table_chain(&rpc->accounts, bucket);

		if (node != NULL)
			free_account(rpc, (Account *) node);
		else
			bucket++;
	}
}

/* ---- limits ---- */

/*
 * A throttled account pays after its calls have run again.  Otherwise they could starve.  Throttling
 * takes a millisecond of work and lasts CPU_THROTTLE_MAX_NS at most, which keeps ACCOUNTS_THROTTLED short.
 */
void
accounts_charge(Rpc *rpc, uint32_t cores, uint64_t now_ns)
{
	if (!config.fair_scheduling || rpc->listener != LISTENER_CLIENT)
		return;
	account_delist(rpc, rpc->running, ACCOUNTS_UNCHARGED);
	for (Account *account = rpc->running; account != NULL;
		 account = accounts_pop(rpc, ACCOUNTS_UNCHARGED))
	{
		uint64_t pause_ns;

		if (account_is_throttled(rpc, account))
			continue;
		pause_ns =
			cpu_throttle_charge(rpc->shm->cores, &account->cpu, account->client, cores, now_ns);
		if (likely(pause_ns == 0))
			continue;
		account->resume_ns = now_ns + pause_ns;
		account_enlist(rpc, account, ACCOUNTS_THROTTLED);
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
	Assert(call->account->is_listed[ACCOUNTS_THROTTLED]);
	call_to_list(call, LIST_CPU);
	return RUSD_AGAIN;
}

static bool
has_reply_slot(const Rpc *rpc, const Account *account)
{
	uint32_t slots = OPEN_REQUESTS_MAX - PLACES_FOR_QUESTIONS;

	return account->writes < REPLY_SLOT_FACTOR * (slots - Min(slots, rpc->writes)) &&
		   (account->writes_max == 0 || account->writes < account->writes_max);
}

bool
account_admits_write(const RpcCall *call)
{
	const Account *account = call->account;

	return call->has_ticket || call->stage != CALL_ASKED ||
		   ((account->for_share.first == NULL || call->has_queued) &&
			has_reply_slot(call->rpc, account));
}

/*
 * The client with the fewest writes goes first, so none starves when all slots are taken.  The
 * search ends at the first one without writes, so it skips at most as many accounts as there are
 * slots.
 */
static Account *
next_writer(const Rpc *rpc)
{
	Account *account, *next = NULL;

	if (rpc->writes >= OPEN_REQUESTS_MAX - PLACES_FOR_QUESTIONS)
		return NULL;
	TAILQ_FOREACH(account, &rpc->account_lists[ACCOUNTS_WAITING], links[ACCOUNTS_WAITING])
	{
		if (has_reply_slot(rpc, account) && (next == NULL || account->writes < next->writes))
			next = account;
		if (next != NULL && next->writes == 0)
			break;
	}
	return next;
}

static RpcCall *
next_write(Rpc *rpc)
{
	Account *account;
	RpcCall *call = NULL;

	/* The calls of a listed account may have been cancelled. */
	while (call == NULL && (account = next_writer(rpc)) != NULL)
	{
		call = account->for_share.first;
		if (call != NULL && call->next != NULL)
			account_move_to_tail(rpc, account, ACCOUNTS_WAITING);
		else
			account_delist(rpc, account, ACCOUNTS_WAITING);
	}
	return call;
}

static RpcCall *
next_resumed(Rpc *rpc)
{
	for (Account *account = TAILQ_FIRST(&rpc->account_lists[ACCOUNTS_THROTTLED]), *next;
		 account != NULL; account = next)
	{
		next = TAILQ_NEXT(account, links[ACCOUNTS_THROTTLED]);
		if (account_is_throttled(rpc, account))
			continue;
		if (account->for_cpu.first != NULL)
			return account->for_cpu.first;
		account_delist(rpc, account, ACCOUNTS_THROTTLED);
	}
	return NULL;
}

RpcCall *
accounts_next_call(Rpc *rpc)
{
	RpcCall *next = next_write(rpc);

	if (next == NULL && (next = next_resumed(rpc)) == NULL)
		return NULL;
	next->has_queued |= next->list == LIST_SHARE;
	call_to_list(next, LIST_NONE);
	return next;
}

uint64_t
accounts_due(const Rpc *rpc)
{
	uint64_t due_ns = UINT64_MAX;
	const Account *account;

	if (next_writer(rpc) != NULL)
		return 0;
	TAILQ_FOREACH(account, &rpc->account_lists[ACCOUNTS_THROTTLED], links[ACCOUNTS_THROTTLED])
	{
		if (account_is_throttled(rpc, account))
			due_ns = Min(due_ns, account->resume_ns);
		else if (account->for_cpu.first != NULL)
			return 0;
	}
	return due_ns;
}
