/*
 * loglimit.c
 *	  Limits how often the same message is logged, so that nobody can fill the disk by causing it.
 *
 * Runs in any process and takes no lock.  The limits are in shared memory and count the lines of
 * all processes together.  A limit for each process would not help, because each refused connection
 * has a process of its own.
 *
 * A message is recognized by its text.  The table has a copy of the text and not a pointer, because
 * the postmaster must not trust a pointer that another process has written.
 *
 * src/backend/base/utils/loglimit.c
 */
#include "rusd.h"

#include "loglimit.h"

/* The hash FNV-1a.  The result is never 0, because 0 marks a free place in the table. */
static uint32_t
loglimit_hash_of(const char *message)
{
	uint32_t hash = 2166136261u;

	for (; *message != '\0'; message++)
		hash = (hash ^ (uint8_t) *message) * 16777619u;
	return hash | 1;
}

/* If the table is full, the message shares the place and the limit of another one. */
static uint32_t
loglimit_place_of(LogLimits *limits, const char *message)
{
	uint32_t hash = loglimit_hash_of(message);

	for (uint32_t i = 0; i < LOG_LIMIT_MESSAGES; i++)
	{
		uint32_t at = (hash / 2 + i) % LOG_LIMIT_MESSAGES;
		uint32_t found = 0;

		if (!atomic_compare_exchange_strong(&limits->messages[at].hash, &found, hash) &&
			found != hash)
			continue;
		/* The process that has taken this place may have been killed before it copied the text. */
		if (limits->messages[at].message[0] == '\0')
			(void) snprintf(limits->messages[at].message, LOG_LIMIT_SHOWN, "%s", message);
		return at;
	}
	return hash / 2 % LOG_LIMIT_MESSAGES;
}

bool
log_limit_passes(LogLimits *limits, const char *message, uint64_t now_ns)
{
	uint32_t at = loglimit_place_of(limits, message);
	TokenBucket *bucket = &limits->messages[at].bucket;
	uint64_t burst = LOG_LIMIT_BURST * LOG_LIMIT_PAUSE_NS;
	/* The bucket must be full even just after the machine has booted. */
	uint64_t earned = now_ns + burst;

	if (bucket_level(bucket, earned, burst) < LOG_LIMIT_PAUSE_NS)
	{
		atomic_fetch_add(&limits->messages[at].counts[LOG_COUNT_LEFT_OUT], 1);
		return false;
	}
	bucket_take(bucket, earned, burst, LOG_LIMIT_PAUSE_NS, burst);
	return true;
}

void
log_limit_warned(LogLimits *limits, const char *message)
{
	atomic_fetch_add(
		&limits->messages[loglimit_place_of(limits, message)].counts[LOG_COUNT_WARNINGS], 1);
}

uint64_t
log_limit_take(LogLimits *limits, LogCountKind kind, uint32_t *at, char message[LOG_LIMIT_SHOWN])
{
	for (; *at < LOG_LIMIT_MESSAGES; ++*at)
	{
		_Atomic uint64_t *counter = &limits->messages[*at].counts[kind];
		uint64_t count = 0;

		if (atomic_load_explicit(counter, memory_order_relaxed) != 0)
			count = atomic_exchange(counter, 0);
		if (count == 0)
			continue;
		memcpy(message, limits->messages[*at].message, LOG_LIMIT_SHOWN);
		message[LOG_LIMIT_SHOWN - 1] = '\0';
		++*at;
		return count;
	}
	return 0;
}
