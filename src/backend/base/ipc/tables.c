/*
 * tables.c
 *	  The tables of leases and tokens.  The applier writes them; any process may read them.
 *
 * src/backend/base/ipc/tables.c
 */
#include "rusd.h"

#include <sched.h>

#include "base/ipc/leases.h"
#include "base/ipc/tokens.h"
#include "shmem_int.h"

/* ==== leases ==== */

/*
 * Places are found by a hash table with chains.  There is one chain for each place that was ever
 * used.  So the chains stay short, and memory is touched only where there are leases.  When another
 * place comes into use, one chain is split in two, and nothing else moves.  The hash includes a
 * secret, because clients choose the ids.
 *
 * What a reader may meet.  Each place has a change count of its own.  The state in the place is
 * written and read under this count, as publish.c explains.  So a reader always gets the state of
 * one moment, whatever happens to the chains.
 *
 * The chains change under the count of the table, by the same rules.  Links are stored with release
 * order, between an odd and an even count, and loaded with acquire order.  The reader loads the
 * count again after each link.  As long as the count has not changed, all links that the reader has
 * followed belong to one moment.  At that moment no chain has a circle, and each chain leads to all
 * its leases.  So the walk ends, and a lease that the reader does not meet does not exist.  As soon
 * as the count differs, the reader gives up with RUSD_AGAIN and follows no further link.
 */

StaticAssert(sizeof(LeaseState) % sizeof(uint64_t) == 0, "LeaseState is whole words");

/* ---- chains ---- */

/* Mixes the id by the finalizer of splitmix64. */
static uint64_t
leases_hash_of(const Shm *shm, int64_t id)
{
	uint64_t hash = (uint64_t) id ^ shm->incarnation;

	hash = (hash ^ hash >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	hash = (hash ^ hash >> 27) * UINT64_C(0x94d049bb133111eb);
	return hash ^ hash >> 31;
}

/* The largest power of two that is not above `number`. */
static uint32_t
power_below(uint32_t number)
{
	return UINT32_C(1) << (31 - __builtin_clz(number));
}

/*
 * Chains are added one at a time, by splitting an old one.  With 6 chains, the leases of the future
 * chains 6 and 7 are still in the chains 2 and 3.
 */
static uint32_t
leases_chain_of(uint64_t hash, uint32_t chains)
{
	uint32_t half = power_below(chains);
	uint32_t chain = (uint32_t) (hash & (2 * (uint64_t) half - 1));

	return chain < chains ? chain : chain - half;
}

static uint32_t
load_word(const _Atomic uint32_t *link)
{
	return atomic_load_explicit(link, memory_order_acquire);
}

static void
store_word(_Atomic uint32_t *link, uint32_t value)
{
	atomic_store_explicit(link, value, memory_order_release);
}

static int64_t
id_at(const LeasePlace *place)
{
	return (int64_t) atomic_load_explicit(&place->words[0], memory_order_acquire);
}

StaticAssert(offsetof(LeaseState, id) == 0, "id_at");

static void
leases_link_place(LeaseTable *table, uint32_t chain, uint32_t place)
{
	store_word(&table->places[place].next, load_word(&table->places[chain].first));
	store_word(&table->places[chain].first, place + 1);
}

static void
leases_unlink_place(LeaseTable *table, uint32_t chain, uint32_t place)
{
	_Atomic uint32_t *link = &table->places[chain].first;

	while (load_word(link) != place + 1)
		link = &table->places[load_word(link) - 1].next;
	store_word(link, load_word(&table->places[place].next));
}

/* Adds a chain by splitting an old one: some leases of the old chain move to the new one. */
static void
split_chain(const Shm *shm, LeaseTable *table)
{
	uint32_t chains = load_word(&table->chains);
	uint32_t link;
	uint32_t from;

	store_word(&table->chains, chains + 1);
	if (chains == 0)
		return;
	from = chains - power_below(chains);
	link = load_word(&table->places[from].first);
	store_word(&table->places[from].first, 0);
	while (link != 0)
	{
		LeasePlace *place = &table->places[link - 1];
		uint32_t next = load_word(&place->next);

		leases_link_place(table, leases_chain_of(leases_hash_of(shm, id_at(place)), chains + 1),
						  link - 1);
		link = next;
	}
}

/* ---- any process ---- */

uint32_t
leases_end(const Shm *shm)
{
	return load_word(&shm->leases->end);
}

uint32_t
leases_count(const Shm *shm)
{
	return load_word(&shm->leases->count);
}

uint64_t
leases_changes(const Shm *shm)
{
	return atomic_load_explicit(&shm->leases->change_count, memory_order_acquire);
}

Status
leases_read(const Shm *shm, uint32_t place, LeaseState *lease)
{
	const LeasePlace *found;

	if (place >= leases_end(shm))
		return RUSD_NOT_FOUND;
	found = &shm->leases->places[place];
	if (!try_read_words(&found->change_count, found->words, lease, sizeof(*lease)))
		return RUSD_AGAIN;
	return lease->granted_at == 0 ? RUSD_NOT_FOUND : RUSD_OK;
}

Status
leases_find(const Shm *shm, int64_t id, uint32_t *place, LeaseState *lease)
{
	const LeaseTable *table = shm->leases;
	uint64_t before = atomic_load_explicit(&table->change_count, memory_order_acquire);
	uint32_t chains = load_word(&table->chains);
	uint32_t link = 0;
	Status status;

	if (chains > 0)
		link = load_word(&table->places[leases_chain_of(leases_hash_of(shm, id), chains)].first);
	for (;;)
	{
		if ((before & 1) != 0 ||
			atomic_load_explicit(&table->change_count, memory_order_relaxed) != before)
			return RUSD_AGAIN;
		if (link == 0)
			return RUSD_NOT_FOUND;
		if (id_at(&table->places[link - 1]) == id)
			break;
		link = load_word(&table->places[link - 1].next);
	}
	*place = link - 1;
	status = leases_read(shm, *place, lease);
	/* The chain has led to this place, but another lease may have taken the place since then. */
	return status == RUSD_OK && lease->id != id ? RUSD_AGAIN : status;
}

/* ---- applier ---- */

static void
write_place(LeaseTable *table, uint32_t place, const LeaseState *lease)
{
	publish_words(&table->places[place].change_count, table->places[place].words, lease,
				  sizeof(*lease));
}

/* Corrects the sums over all leases after one lease has changed. */
static void
leases_count_keys(LeaseTable *table, const LeaseState *before, const LeaseState *after)
{
	uint64_t keys = atomic_load_explicit(&table->keys, memory_order_relaxed);
	uint64_t bytes = atomic_load_explicit(&table->key_bytes, memory_order_relaxed);
	uint64_t leases = atomic_load_explicit(&table->with_keys, memory_order_relaxed);

	atomic_store_explicit(&table->with_keys, leases - (before->keys > 0) + (after->keys > 0),
						  memory_order_relaxed);
	atomic_store_explicit(&table->keys, keys - before->keys + after->keys, memory_order_relaxed);
	atomic_store_explicit(&table->key_bytes, bytes - before->key_bytes + after->key_bytes,
						  memory_order_relaxed);
}

/* Takes the lowest free place. */
static uint32_t
take_place(LeaseTable *table)
{
	uint32_t word = table->maybe_free / 64;
	uint32_t place;

	while (table->used[word] == UINT64_MAX)
		word++;
	place = word * 64 + (uint32_t) __builtin_ctzll(~table->used[word]);
	table->used[word] |= UINT64_C(1) << (place % 64);
	table->maybe_free = place + 1;
	return place;
}

static void
give_place(LeaseTable *table, uint32_t place)
{
	uint32_t end = load_word(&table->end);

	table->used[place / 64] &= ~(UINT64_C(1) << (place % 64));
	table->maybe_free = Min(table->maybe_free, place);
	while (end > 0 && (table->used[(end - 1) / 64] >> ((end - 1) % 64) & 1) == 0)
		end--;
	store_word(&table->end, end);
}

static void
leases_add_lease(Shm *shm, const LeaseState *lease)
{
	LeaseTable *table = shm->leases;
	uint32_t place;

	Check(load_word(&table->count) < LEASES_MAX);
	place = take_place(table);
	table_begin_change(&table->change_count);
	if (place == load_word(&table->chains))
		split_chain(shm, table);
	write_place(table, place, lease);
	leases_link_place(
		table, leases_chain_of(leases_hash_of(shm, lease->id), load_word(&table->chains)), place);
	store_word(&table->end, Max(load_word(&table->end), place + 1));
	store_word(&table->count, load_word(&table->count) + 1);
	table_end_change(&table->change_count);
}

void
leases_put(Shm *shm, const LeaseState *lease)
{
	static const LeaseState nothing;
	LeaseState before;
	uint32_t place;

	if (leases_find(shm, lease->id, &place, &before) == RUSD_OK)
	{
		leases_count_keys(shm->leases, &before, lease);
		write_place(shm->leases, place, lease);
		return;
	}
	leases_count_keys(shm->leases, &nothing, lease);
	leases_add_lease(shm, lease);
}

void
leases_remove(Shm *shm, int64_t id)
{
	static const LeaseState nothing;
	LeaseTable *table = shm->leases;
	LeaseState lease;
	uint32_t place;

	if (leases_find(shm, id, &place, &lease) != RUSD_OK)
		return;
	leases_count_keys(table, &lease, &nothing);
	table_begin_change(&table->change_count);
	leases_unlink_place(table, leases_chain_of(leases_hash_of(shm, id), load_word(&table->chains)),
						place);
	write_place(table, place, &nothing);
	give_place(table, place);
	store_word(&table->count, load_word(&table->count) - 1);
	table_end_change(&table->change_count);
}

void
leases_clear(Shm *shm)
{
	static const LeaseState nothing;
	LeaseTable *table = shm->leases;
	uint32_t chains = load_word(&table->chains);

	table_begin_change(&table->change_count);
	for (uint32_t place = 0; place < chains; place++)
	{
		write_place(table, place, &nothing);
		store_word(&table->places[place].next, 0);
		store_word(&table->places[place].first, 0);
		table->used[place / 64] = 0;
	}
	store_word(&table->end, 0);
	store_word(&table->count, 0);
	store_word(&table->chains, 0);
	table->maybe_free = 0;
	atomic_store_explicit(&table->keys, 0, memory_order_relaxed);
	atomic_store_explicit(&table->key_bytes, 0, memory_order_relaxed);
	atomic_store_explicit(&table->with_keys, 0, memory_order_relaxed);
	table_end_change(&table->change_count);
}

/* ==== tokens ==== */

/*
 * A token is found by its digest, in a hash table with as many chains as there are places.  The
 * whole table changes under one count, by the rules of publish.c: what a reader loads between two
 * equal even counts belongs to one moment.  The reader checks the count after each link.  If the
 * count has changed, the reader follows no further link and begins again.  A change takes less than
 * a microsecond, and there is one for each login.
 *
 * Backends write the time of the last use, but not for every request, because each write takes a
 * cache line away from the other processes.
 */

StaticAssert(sizeof(TokenState) % sizeof(uint64_t) == 0, "TokenState is whole words");

/*
 * When a token is used, the time is stored only if more than ttl_ns / NOTED_PARTS has passed since
 * the time that was stored before.  So the shared memory is seldom written.
 */
#define NOTED_PARTS 64

static void
read_place(const TokenPlace *place, TokenState *token)
{
	for (size_t i = 0; i < lengthof(place->words); i++)
	{
		uint64_t word = atomic_load_explicit(&place->words[i], memory_order_acquire);

		memcpy((uint8_t *) token + i * sizeof(word), &word, sizeof(word));
	}
}

/*
 * The digest needs no further hashing.  It is as good as a random number, so its first bytes choose
 * the chain.
 */
static uint32_t
tokens_chain_of(const uint8_t *digest)
{
	uint32_t head;

	memcpy(&head, digest, sizeof(head));
	return head % TOKENS_MAX;
}

/* ---- any process ---- */

/* Finds a token by its digest.  Returns RUSD_AGAIN if the table has changed meanwhile. */
static Status
tokens_find(const TokenTable *table, const uint8_t *digest, uint32_t *place, TokenState *token)
{
	uint64_t before = atomic_load_explicit(&table->change_count, memory_order_acquire);
	uint32_t link = load_word(&table->places[tokens_chain_of(digest)].first);
	bool found = false;

	while (link != 0 && !found)
	{
		if ((before & 1) != 0 ||
			atomic_load_explicit(&table->change_count, memory_order_relaxed) != before)
			return RUSD_AGAIN;
		*place = link - 1;
		read_place(&table->places[*place], token);
		found = memcmp(token->digest, digest, TOKEN_DIGEST_BYTES) == 0;
		link = load_word(&table->places[*place].next);
	}
	if ((before & 1) != 0 ||
		atomic_load_explicit(&table->change_count, memory_order_relaxed) != before)
		return RUSD_AGAIN;
	return found ? RUSD_OK : RUSD_NOT_FOUND;
}

Status
tokens_use(Shm *shm, const uint8_t digest[TOKEN_DIGEST_BYTES], uint64_t now_ns, uint64_t ttl_ns,
		   TokenState *token)
{
	_Atomic uint64_t *used;
	uint64_t last;
	uint64_t idle;
	uint32_t place;
	Status status;

	while ((status = tokens_find(shm->tokens, digest, &place, token)) == RUSD_AGAIN)
		sched_yield(); /* the applier may be waiting for this core */
	if (status != RUSD_OK)
		return status;
	used = &shm->token_uses->used_ns[place];
	last = atomic_load_explicit(used, memory_order_relaxed);
	/* Another process may have noted a use just after now_ns was read. */
	idle = last < now_ns ? now_ns - last : 0;
	/* The last use may be later than the noted time, by at most ttl_ns / NOTED_PARTS. */
	if (idle > ttl_ns + ttl_ns / NOTED_PARTS)
		return RUSD_NOT_FOUND;
	if (idle > ttl_ns / NOTED_PARTS)
		atomic_store_explicit(used, now_ns, memory_order_relaxed);
	return RUSD_OK;
}

/* ---- applier ---- */

static void
tokens_unlink_place(TokenTable *table, uint32_t place)
{
	TokenState token;
	_Atomic uint32_t *link;

	read_place(&table->places[place], &token);
	link = &table->places[tokens_chain_of(token.digest)].first;
	while (load_word(link) != place + 1)
		link = &table->places[load_word(link) - 1].next;
	store_word(link, load_word(&table->places[place].next));
}

/*
 * Finds the token that was not used for the longest time.  Backends write the times of use, so a
 * hostile backend can make this function choose another token.  But the result is always a valid
 * place.
 */
static uint32_t
longest_unused(const TokenUses *uses)
{
	uint64_t least = UINT64_MAX;
	uint32_t found = 0;

	for (uint32_t place = 0; place < TOKENS_MAX; place++)
	{
		uint64_t used = atomic_load_explicit(&uses->used_ns[place], memory_order_relaxed);

		if (used < least)
		{
			least = used;
			found = place;
		}
	}
	return found;
}

static void
tokens_link_place(TokenTable *table, uint32_t place, const TokenState *token)
{
	TokenPlace *new = &table->places[place];
	_Atomic uint32_t *first = &table->places[tokens_chain_of(token->digest)].first;

	for (size_t i = 0; i < lengthof(new->words); i++)
	{
		uint64_t word;

		memcpy(&word, (const uint8_t *) token + i * sizeof(word), sizeof(word));
		atomic_store_explicit(&new->words[i], word, memory_order_release);
	}
	store_word(&new->next, load_word(first));
	store_word(first, place + 1);
}

void
tokens_put(Shm *shm, const TokenState *token, uint64_t now_ns)
{
	TokenTable *table = shm->tokens;
	uint64_t count = atomic_load_explicit(&table->change_count, memory_order_relaxed);
	bool is_full = table->count == TOKENS_MAX;
	uint32_t place = is_full ? longest_unused(shm->token_uses) : table->count++;

	atomic_store_explicit(&table->change_count, count + 1, memory_order_relaxed);
	if (is_full)
		tokens_unlink_place(table, place);
	tokens_link_place(table, place, token);
	atomic_store_explicit(&shm->token_uses->used_ns[place], now_ns, memory_order_relaxed);
	atomic_store_explicit(&table->change_count, count + 2, memory_order_release);
}
