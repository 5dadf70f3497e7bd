/*
 * cores.c
 *	  While others are there, the backends of one user take only a part of the cores.
 *
 * src/backend/ipc/cores.c
 */
#include "rusd.h"

#include "ipc/cores.h"

/* A connection pays, and tells that it is there, no more often.  So the shared words seldom change. */
#define PAY_NS UINT64_C(1000000)
#define NOTE_NS UINT64_C(100000000)
/* A user who has not used his part has so much of it left.  So a few lists at once are not held back. */
#define CREDIT_NS UINT64_C(20000000)
/* The essential processes and modest users need no more cores than these, however large the machine is. */
#define CORES_LEFT_MAX 4

uint32_t
cores_of_user(uint32_t cores)
{
	Assert(cores > 0);
	return cores - Min(cores / 2, CORES_LEFT_MAX);
}

void
cores_note_user(CoreAccounts *accounts, uint32_t user, uint64_t now_ns)
{
	uint64_t latest_ns = atomic_exchange(&accounts->latest_ns, now_ns);

	if (atomic_exchange(&accounts->latest_user, user) != user)
		atomic_store(&accounts->other_ns, latest_ns);
}

bool
cores_are_shared(const CoreAccounts *accounts, uint64_t now_ns)
{
	uint64_t other_ns = atomic_load(&accounts->other_ns);

	return other_ns != 0 && now_ns < other_ns + CORES_ALONE_NS;
}

/* Returns by how much the user is ahead of his part afterwards. */
static uint64_t
pay_into(_Atomic uint64_t *account, uint64_t cost_ns, uint64_t now_ns)
{
	uint64_t earliest_ns = now_ns - Min(now_ns, cost_ns + CREDIT_NS);
	uint64_t before_ns = atomic_load(account), paid_ns;

	do
		paid_ns = Min(Max(before_ns, earliest_ns) + cost_ns, now_ns + CORES_PAUSE_MAX_NS);
	while (!atomic_compare_exchange_weak(account, &before_ns, paid_ns));
	return paid_ns - Min(paid_ns, now_ns);
}

uint64_t
cores_pay(CoreAccounts *accounts, CoreUse *use, uint32_t user, uint32_t cores, uint64_t now_ns)
{
	uint64_t worked_ns = use->worked_ns;
	uint64_t ahead_ns;

	if (likely(worked_ns < PAY_NS && (!use->has_asked || now_ns - use->noted_ns < NOTE_NS)))
		return 0;
	cores_note_user(accounts, user, now_ns);
	use->noted_ns = now_ns;
	use->has_asked = false;
	if (worked_ns < PAY_NS)
		return 0;
	use->worked_ns = 0;
	if (!cores_are_shared(accounts, now_ns))
		return 0;
	ahead_ns = pay_into(&accounts->paid_ns[user % CORES_ACCOUNTS], worked_ns / cores, now_ns);
	/* The connection has an account of its own, too.  It pauses only as long as both are used up. */
	use->paid_ns = Max(use->paid_ns, now_ns - Min(now_ns, CREDIT_NS * CORES_OWN_PART));
	use->paid_ns = Min(use->paid_ns + worked_ns * CORES_OWN_PART, now_ns + ahead_ns);
	return use->paid_ns - Min(use->paid_ns, now_ns);
}
