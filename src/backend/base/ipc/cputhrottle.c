/*
 * cputhrottle.c
 *	  CPU throttling: under contention, one client gets only a share of the cores.
 *
 * src/backend/base/ipc/cputhrottle.c
 */
#include "rusd.h"

#include "base/ipc/cputhrottle.h"

/* Shared cache lines are written only after this much work, or this long after the last time. */
#define CHARGE_MIN_NS UINT64_C(1000000)
#define CONTENTION_INTERVAL_NS UINT64_C(100000000)
/* Lets a few concurrent lists pass unthrottled. */
#define BURST_NS UINT64_C(20000000)
/* The essential processes and light clients need no more cores, however large the machine is. */
#define RESERVED_CORES_MAX 4

uint32_t
cpu_share_cores(uint32_t cores)
{
	Assert(cores > 0);
	return cores - Min(cores / 2, RESERVED_CORES_MAX);
}

uint64_t
cpu_throttle_charge(CpuAccounts *accounts, ClientCpuUsage *use, ClientId client, uint32_t cores,
					uint64_t now_ns)
{
	TokenBucket *bucket = &accounts->buckets[client % CPU_THROTTLE_BUCKETS];
	uint64_t worked_ns = use->worked_ns, cost_ns = worked_ns / cores;

	if (likely(worked_ns < CHARGE_MIN_NS &&
			   (!use->has_asked || now_ns - use->noted_ns < CONTENTION_INTERVAL_NS)))
		return 0;
	contention_note(&accounts->contention, client, now_ns);
	use->noted_ns = now_ns;
	use->has_asked = false;
	if (worked_ns < CHARGE_MIN_NS)
		return 0;
	use->worked_ns = 0;
	if (!is_contended(&accounts->contention, now_ns, CPU_CONTENTION_WINDOW_NS))
		return 0;
	/* Tokens that were earned during the work count in addition to the burst. */
	bucket_take(bucket, now_ns, BURST_NS + cost_ns, cost_ns, CPU_THROTTLE_MAX_NS);
	/* Calls wait only while both buckets are in debt. */
	bucket_take(&use->own, now_ns, BURST_NS * CPU_MIN_SHARE_DIVISOR,
				worked_ns * CPU_MIN_SHARE_DIVISOR,
				Min(bucket_debt(bucket, now_ns), CPU_THROTTLE_MAX_NS));
	return bucket_debt(&use->own, now_ns);
}
