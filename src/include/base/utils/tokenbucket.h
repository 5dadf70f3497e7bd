/*
 * tokenbucket.h
 *	  The token bucket behind all rate limits and pacing, in the form of a virtual clock (GCRA).
 *
 * The caller supplies `earned`, the number of tokens that have ever been added.  That is usually
 * the time in ns, but may be any counter that only rises.  The bucket holds at most `burst` tokens.
 * Work may start while the level is positive and is charged afterwards, so the level can be negative.
 *
 * A bucket is one word and needs no lock, so it may lie in shared memory.  A zeroed one is full
 * once `earned` has reached `burst`.
 *
 * src/include/base/utils/tokenbucket.h
 */
#ifndef UTILS_TOKENBUCKET_H
#define UTILS_TOKENBUCKET_H

typedef struct TokenBucket
{
	_Atomic uint64_t empty_at; /* the value of `earned` at which the level is 0 */
} TokenBucket;

/* Returns the number of tokens that are available. */
static inline uint64_t
bucket_level(const TokenBucket *bucket, uint64_t earned, uint64_t burst)
{
	uint64_t empty_at = atomic_load_explicit(&bucket->empty_at, memory_order_relaxed);

	return Min(earned - Min(earned, empty_at), burst);
}

/* Returns the number of tokens that must be earned before the level is 0 again. */
static inline uint64_t
bucket_debt(const TokenBucket *bucket, uint64_t earned)
{
	uint64_t empty_at = atomic_load_explicit(&bucket->empty_at, memory_order_relaxed);

	return empty_at - Min(empty_at, earned);
}

/* Takes `cost` tokens.  Debt beyond `debt_max` is forgiven, which also repairs a corrupt bucket. */
static inline void
bucket_take(TokenBucket *bucket, uint64_t earned, uint64_t burst, uint64_t cost, uint64_t debt_max)
{
	uint64_t before = atomic_load_explicit(&bucket->empty_at, memory_order_relaxed);
	uint64_t full = earned - Min(earned, burst), limit = earned + debt_max, after;

	do
		after = Min(Min(Max(before, full), limit) + cost, limit);
	while (!atomic_compare_exchange_weak_explicit(&bucket->empty_at, &before, after,
												  memory_order_relaxed, memory_order_relaxed));
}

#endif /* UTILS_TOKENBUCKET_H */
