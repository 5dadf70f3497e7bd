/*
 * reserve.c
 *	  Fullness states, history retention and sharing of the reserve near the quota.  Runs in the
 *	  raft process, and does no I/O.
 *
 * The reserve is 25% beyond the quota.  Every update leaves an old version, so the reserve must
 * last until history can be compacted.  It is shared by a dynamic threshold, as packet buffers are
 * in switches (Choudhury and Hahne): a writer may hold a multiple of the space that is still free.
 * A heavy writer therefore reaches its limit while there is space for light ones.
 *
 * No single property identifies a writer: an API server sends everything as one user, and a client
 * can spread over keys or connections.  So a write is charged to several accounts, and the
 * threshold applies to their sum.  Any account that the heavy writer has to itself protects the
 * others.
 *
 * src/backend/replication/consensus/reserve.c
 */
#include "rusd.h"

#include "base/port/crc32c.h"
#include "reserve.h"

/* The reserve is the quota divided by this. */
#define RESERVE_DIVISOR 4
/* A state improves only once the quota divided by this has become free. */
#define HYSTERESIS_DIVISOR 16
/* The accounts of a write may hold this multiple of the remaining reserve. */
#define THRESHOLD 2
/* Compaction does not free new keys, so they may not use the last quarter of the reserve. */
#define UPDATES_ONLY_DIVISOR 4
/* User, connection, size class, key, and the key's outermost directories. */
#define ACCOUNTS_PER_WRITE 12

typedef enum AccountKind
{
	BY_USER = 1,
	BY_CONNECTION,
	BY_SIZE,
	BY_PATH
} AccountKind;

FullState
reserve_state(uint64_t quota, uint64_t used, FullState announced)
{
	uint64_t hysteresis = quota / HYSTERESIS_DIVISOR;

	if (quota == UINT64_MAX)
		return FULL_NOT;
	if (used >= quota + quota / RESERVE_DIVISOR - (announced == FULL_STOPS ? hysteresis : 0))
		return FULL_STOPS;
	return used >= quota - (announced != FULL_NOT ? hysteresis : 0) ? FULL_SERVES : FULL_NOT;
}

uint64_t
reserve_left(uint64_t quota, uint64_t used)
{
	uint64_t reserve = quota / RESERVE_DIVISOR;

	if (used <= quota)
		return reserve;
	return reserve - Min(used - quota, reserve);
}

bool
reserve_allows_new_keys(uint64_t total, uint64_t left)
{
	return left >= total / UPDATES_ONLY_DIVISOR;
}

int64_t
reserve_sample_revision(Reserve *reserve, uint64_t now_ns, int64_t revision)
{
	uint64_t slot = reserve->sample_count % HISTORY_SAMPLES;
	int64_t oldest =
		reserve->sample_count < HISTORY_SAMPLES ? reserve->old_revision : reserve->revisions[slot];

	if (now_ns < reserve->next_sample_ns)
		return 0;
	reserve->next_sample_ns = now_ns + reserve->history_ns / HISTORY_SAMPLES;
	reserve->revisions[slot] = revision;
	reserve->sample_count++;
	return oldest;
}

/* Names that collide share an account, which errs towards rejecting. */
static uint64_t *
find_account(Reserve *reserve, AccountKind kind, const void *name, size_t length)
{
	uint64_t hash = (uint64_t) kind << 32 | crc32c(0, name, length);

	return &reserve->accounts[(hash * UINT64_C(0x9e3779b97f4a7c15)) >> (64 - ACCOUNT_BITS)];
}

static uint32_t
find_accounts(Reserve *reserve, const ReserveWrite *write, uint64_t *accounts[ACCOUNTS_PER_WRITE])
{
	int size_class = __builtin_clzll(write->bytes | 1);
	Bytes key = write->key;
	uint32_t count = 0;

	accounts[count++] = find_account(reserve, BY_USER, &write->user, sizeof(write->user));
	accounts[count++] =
		find_account(reserve, BY_CONNECTION, &write->connection, sizeof(write->connection));
	accounts[count++] = find_account(reserve, BY_SIZE, &size_class, sizeof(size_class));
	if (key.length > 0)
		accounts[count++] = find_account(reserve, BY_PATH, key.data, key.length);
	for (size_t end = 2; end < key.length && count < ACCOUNTS_PER_WRITE; end++)
		if (key.data[end - 1] == '/')
			accounts[count++] = find_account(reserve, BY_PATH, key.data, end);
	return count;
}

bool
reserve_admit(Reserve *reserve, uint64_t now_ns, const ReserveWrite *write, uint64_t left)
{
	uint64_t *accounts[ACCOUNTS_PER_WRITE];
	uint32_t count = find_accounts(reserve, write, accounts);
	double period_ns = Max((double) Max(reserve->history_ns, 1), reserve->held_ns);
	double periods = (double) (now_ns - reserve->decayed_ns) / period_ns;
	double held = 0;

	/* All accounts decay together, so that their order does not depend on how often each is used. */
	if (periods >= 1.0 / HISTORY_SAMPLES)
	{
		for (size_t i = 0; i < lengthof(reserve->accounts); i++)
			reserve->accounts[i] =
				(uint64_t) ((double) reserve->accounts[i] * (1 - Min(periods, 1.0)));
		reserve->decayed_ns = now_ns;
	}
	for (uint32_t i = 0; i < count; i++)
		held += (double) (*accounts[i] + write->bytes);
	if (held > THRESHOLD * ((double) left - (double) (RESERVE_OVERHEAD * write->bytes)))
		return false;
	for (uint32_t i = 0; i < count; i++)
		*accounts[i] += write->bytes;
	return true;
}
