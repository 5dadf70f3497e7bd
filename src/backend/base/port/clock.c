/*
 * clock.c
 *	  Reads the kernel's clocks. In builds for tests they can be made to run wrong.
 *
 * For any process, and for tools.  Reading a clock costs no system call, because the vDSO does it.
 *
 * src/backend/base/port/clock.c
 */
#include "rusd.h"

#ifdef RUSD_INJECT
#include <sys/mman.h>
#endif
#include <time.h>

#include "base/port/clock.h"
#include "base/port/sharedmap.h"

static uint64_t
clock_read_clock(clockid_t clock)
{
	struct timespec now;

	Check(clock_gettime(clock, &now) == 0);
	return (uint64_t) now.tv_sec * 1000000000u + (uint64_t) now.tv_nsec;
}

#ifdef RUSD_INJECT

/* The node's clock shows shown_ns + (machine's clock - since_ns) * rate_permille / 1000. */
typedef struct ClockWarp
{
	_Atomic uint32_t change; /* odd while the postmaster changes the other fields */
	_Atomic uint32_t rate_permille;
	_Atomic uint64_t since_ns;
	_Atomic uint64_t shown_ns;
} ClockWarp;

static ClockWarp *warp;

static uint64_t
bent(uint64_t now_ns)
{
	uint32_t change;
	uint64_t since_ns, shown_ns, rate;

	if (warp == NULL)
		return now_ns;
	do
	{
		do
			change = atomic_load(&warp->change);
		while ((change & 1) != 0);
		since_ns = atomic_load(&warp->since_ns);
		shown_ns = atomic_load(&warp->shown_ns);
		rate = atomic_load(&warp->rate_permille);
	} while (atomic_load(&warp->change) != change);
	/* now_ns was read just before the postmaster changed the clock. */
	if (now_ns < since_ns)
		return shown_ns;
	return shown_ns + (now_ns - since_ns) * rate / 1000;
}

void
clock_warp(uint64_t ahead_ns, uint32_t rate_permille)
{
	static uint64_t jumped_ns;
	uint64_t now_ns = clock_read_clock(CLOCK_MONOTONIC);
	uint64_t shown_ns = bent(now_ns);

	if (warp == NULL)
	{
		warp = shared_map_anonymous(sizeof(*warp));
		Check(warp != MAP_FAILED);
	}
	if (ahead_ns > jumped_ns)
	{
		shown_ns += ahead_ns - jumped_ns;
		jumped_ns = ahead_ns;
	}
	atomic_fetch_add(&warp->change, 1);
	atomic_store(&warp->since_ns, now_ns);
	atomic_store(&warp->shown_ns, shown_ns);
	atomic_store(&warp->rate_permille, rate_permille);
	atomic_fetch_add(&warp->change, 1);
}

static uint64_t
clock_os_monotonic_ns(const ClockOps *self)
{
	(void) self;
	return bent(clock_read_clock(CLOCK_MONOTONIC));
}

static uint64_t
clock_os_wall_ns(const ClockOps *self)
{
	uint64_t now_ns = clock_read_clock(CLOCK_MONOTONIC);

	(void) self;
	return clock_read_clock(CLOCK_REALTIME) + (bent(now_ns) - now_ns);
}

#else

static uint64_t
clock_os_monotonic_ns(const ClockOps *self)
{
	(void) self;
	return clock_read_clock(CLOCK_MONOTONIC);
}

static uint64_t
clock_os_wall_ns(const ClockOps *self)
{
	(void) self;
	return clock_read_clock(CLOCK_REALTIME);
}

#endif

const ClockOps clock_os = {.monotonic_ns = clock_os_monotonic_ns, .wall_ns = clock_os_wall_ns};
