/*
 * progress.h
 *	  Shows on standard error how much of some work is done, if it takes more than a second.
 *
 * src/include/base/utils/progress.h
 */
#ifndef UTILS_PROGRESS_H
#define UTILS_PROGRESS_H

typedef struct Progress
{
	const char *what; /* what is being done, such as "reading" */
	uint64_t all;     /* bytes to process; 0: not known yet */
	uint64_t began_ns;
	uint64_t told_ns; /* when progress was last shown; 0: not yet */
	bool is_plain;
} Progress;

extern Progress progress_begin(const char *what, uint64_t all);
/* For tools: prints plain lines instead of server log records. */
extern Progress progress_begin_plain(const char *what, uint64_t all);
/* A terminal shows one line that changes.  Otherwise there is a new line every 10 seconds. */
extern void progress_show(Progress *progress, uint64_t done);
/* To be called before anything else is printed. */
extern void progress_end(const Progress *progress);

#endif /* UTILS_PROGRESS_H */
