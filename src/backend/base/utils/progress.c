/*
 * progress.c
 *	  Shows how much of some work is done, in percent of its bytes.
 *
 * src/backend/base/utils/progress.c
 */
#include "rusd.h"

#include <unistd.h>

#include "base/port/clock.h"
#include "base/utils/log.h"
#include "base/utils/progress.h"
#include "base/utils/units.h"

/* Progress is shown only if the work takes longer than this. */
#define QUIET_NS NS_PER_S
#define AT_TERMINAL_NS (NS_PER_S / 10)
#define ELSEWHERE_NS (10 * NS_PER_S)

Progress
progress_begin(const char *what, uint64_t all)
{
	return (Progress){.what = what, .all = all, .began_ns = clock_os.monotonic_ns(&clock_os)};
}

Progress
progress_begin_plain(const char *what, uint64_t all)
{
	Progress progress = progress_begin(what, all);

	progress.is_plain = true;
	return progress;
}

void
progress_show(Progress *progress, uint64_t done)
{
	bool at_terminal = isatty(STDERR_FILENO);
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	double part = progress->all == 0 ? 0 : (double) done / (double) progress->all;
	int percent = (int) (Min(part, 1) * 100);
	char size[UNITS_TEXT_SIZE];

	if (now - progress->began_ns < QUIET_NS ||
		now - progress->told_ns < (at_terminal ? AT_TERMINAL_NS : ELSEWHERE_NS))
		return;
	progress->told_ns = now;
	(void) size_round(size, (int64_t) progress->all);
	if (at_terminal)
		(void) fprintf(stderr, "\r%s [%-50.*s] %d%% of %s ", progress->what, percent / 2,
					   "--------------------------------------------------", percent, size);
	else if (progress->is_plain)
		(void) fprintf(stderr, "%s: %d%% of %s\n", progress->what, percent, size);
	else
		log_info(progress->what, LOG_INTEGER("percent", percent), LOG_TEXT("of", size));
}

void
progress_end(const Progress *progress)
{
	if (progress->told_ns != 0 && isatty(STDERR_FILENO))
		(void) fputc('\n', stderr);
}
