/*
 * timeoption.c
 *	  Options whose value is a point in time.
 *
 * src/bin/rusdctl/timeoption.c
 */
#include "rusd_fe.h"

#include "base/port/clock.h"
#include "ctl.h"
#include "timeoption.h"

Instant
time_option(const char *name, const char *text)
{
	static uint64_t now_ms;
	char message[INSTANT_TEXT_SIZE];
	Instant instant;

	if (now_ms == 0)
		now_ms = clock_os.wall_ns(&clock_os) / 1000000;
	if (!instant_parse(text, now_ms, &instant, message))
		ctl_fail(EXIT_BAD_ARGS, "--%s: %s %s", name, quoted(text, strlen(text)), message);
	ctl_complain("Using --%s %s", name, instant_describe(message, instant, now_ms));
	return instant;
}
