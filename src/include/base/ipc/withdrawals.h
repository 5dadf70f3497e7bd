/*
 * withdrawals.h
 *	  Tells backends which users may have lost access, so that they authorize open calls again.
 *
 * User names hash into buckets.  Each bucket has the number of the latest root in which one of its
 * users may have lost a permission or a credential.  A collision costs only a needless check.
 *
 * src/include/base/ipc/withdrawals.h
 */
#ifndef IPC_WITHDRAWALS_H
#define IPC_WITHDRAWALS_H

#include "base/ipc/area.h"
#include "base/ipc/root.h"

/* A set of buckets, one bit each. */
typedef uint64_t UserBuckets;

#define ALL_USER_BUCKETS UINT64_MAX

static inline UserBuckets
user_bucket(uint32_t name_hash)
{
	return UINT64_C(1) << name_hash % USER_BUCKETS;
}

/* ---- applier ---- */
/* Call it before this root is published, and withdrawals_wake() afterwards. */
extern void withdrawals_note(Shm *shm, UserBuckets buckets, uint64_t root);
extern void withdrawals_wake(Shm *shm, UserBuckets buckets, uint64_t root);

/* ---- backend ---- */
/* Covers every root that the caller has read before. */
static inline uint64_t
withdrawal_of_user(const Shm *shm, uint32_t name_hash)
{
	return atomic_load_explicit(&shm->root->withdrawn_at[name_hash % USER_BUCKETS],
								memory_order_relaxed);
}

/*
 * Returns the latest published root with any withdrawal.  A backend that has subscribed must check
 * this before it sleeps, because the applier may have missed the subscription.
 */
static inline uint64_t
withdrawal_latest(const Shm *shm)
{
	return atomic_load(&shm->root->last_withdrawal);
}

/* Asks to be woken by this user's withdrawals, for as long as the connection lasts. */
static inline void
withdrawals_subscribe(BackendArea *area, uint32_t name_hash)
{
	UserBuckets buckets = atomic_load_explicit(&area->user_buckets, memory_order_relaxed);

	if (unlikely((buckets & user_bucket(name_hash)) == 0))
		atomic_store(&area->user_buckets, buckets | user_bucket(name_hash));
}

#endif /* IPC_WITHDRAWALS_H */
