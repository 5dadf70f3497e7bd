/*
 * clock.h
 *	  Clocks as a table of functions, so that the simulator can replace them.
 *
 * src/include/base/port/clock.h
 */
#ifndef CLOCK_H
#define CLOCK_H

typedef struct ClockOps ClockOps;
struct ClockOps
{
	/* Never goes back. */
	uint64_t (*monotonic_ns)(const ClockOps *self);
	/* Nanoseconds since 1970.  This clock may jump, so use it only for what people read. */
	uint64_t (*wall_ns)(const ClockOps *self);
};

extern const ClockOps clock_os;

#ifdef RUSD_INJECT
/*
 * For tests: changes the clocks of all processes of the node.  `ahead_ns` is the sum of all jumps
 * so far, and cannot fall.  Only the postmaster may call this.  The first call must come before it
 * forks, because that call maps the memory that all processes share.
 */
extern void clock_warp(uint64_t ahead_ns, uint32_t rate_permille);
#endif

#endif /* CLOCK_H */
