/*
 * wrongclock.c
 *	  A library for LD_PRELOAD that adds OFFSET_S to the wall clock of a process.
 *
 * test/operator/wrongclock.c
 */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#ifndef OFFSET_S
#define OFFSET_S 0
#endif

int
clock_gettime(clockid_t clock, struct timespec *now)
{
	int result = (int) syscall(SYS_clock_gettime, clock, now);

	if (result == 0 && clock == CLOCK_REALTIME)
		now->tv_sec += OFFSET_S;
	return result;
}
