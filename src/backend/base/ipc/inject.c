/*
 * inject.c
 *	  Injection points, in builds with RUSD_INJECT.  In other builds this file is empty.
 *
 * The postmaster sets the actions, and any process passes the points.
 *
 * src/backend/base/ipc/inject.c
 */
#include "rusd.h"

#include <ctype.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <time.h>
#include <unistd.h>

#include "base/ipc/inject.h"
#include "base/ipc/process.h"
#include "base/port/clock.h"
#include "base/utils/log.h"

#ifdef RUSD_INJECT

typedef enum InjectAction
{
	INJECT_OFF,
	INJECT_KILL,
	INJECT_WAIT,
	INJECT_PLAY_ERROR
} InjectAction;

#define WAIT_LOOK_NS 1000000 /* how often a waiting process looks whether it may go on */

/* What the lines "clock-ahead" and "clock-rate" say. */
typedef struct ClockLines
{
	uint64_t ahead_ms;
	uint32_t rate_permille;
} ClockLines;

static InjectTable *attached;

void
inject_attach(InjectTable *table)
{
	attached = table;
}

static int
find_point(InjectTable *table, const char *point)
{
	for (int i = 0; i < INJECT_POINTS; i++)
		if (strncmp(table->points[i].name, point, INJECT_NAME_BYTES) == 0)
			return i;
	return -1;
}

/* Takes a line "clock-ahead=..." or "clock-rate=...".  Returns false for any other line. */
static bool
clock_line(const char *name, const char *value, ClockLines *clock)
{
	if (strcmp(name, "clock-ahead") == 0)
		clock->ahead_ms = strtoull(value, NULL, 10);
	else if (strcmp(name, "clock-rate") == 0)
		clock->rate_permille = (uint32_t) strtoul(value, NULL, 10);
	else
		return false;
	return true;
}

static InjectAction
action_of(const char *text)
{
	static const char *const names[] = {"off", "kill", "wait", "error"};

	for (int i = 0; i < (int) lengthof(names); i++)
		if (strcmp(text, names[i]) == 0)
			return (InjectAction) i;
	return INJECT_OFF;
}

/* Takes a line "point=action[:count]". */
static void
configure_line(InjectTable *table, char *line, bool *named, ClockLines *clock)
{
	char *action;
	char *count;
	int at;

	while (isspace((unsigned char) *line))
		line++;
	action = strchr(line, '=');
	if (action == NULL)
		return;
	*action++ = '\0';
	action[strcspn(action, " \t\r")] = '\0';
	if (clock_line(line, action, clock))
		return;
	count = strchr(action, ':');
	if (count != NULL)
		*count++ = '\0';

	at = find_point(table, line);
	for (int i = 0; at < 0 && i < INJECT_POINTS; i++)
		if (table->points[i].name[0] == '\0')
		{
			/* The action of an unused point is INJECT_OFF, so no process can stop there yet. */
			snprintf(table->points[i].name, INJECT_NAME_BYTES, "%s", line);
			at = i;
		}
	if (at < 0)
		return;
	named[at] = true;
	atomic_store(&table->points[at].passes,
				 count != NULL ? (uint32_t) strtoul(count, NULL, 10) : 0);
	atomic_store(&table->points[at].action, action_of(action));
}

void
inject_configure(InjectTable *table, const char *text)
{
	bool named[INJECT_POINTS] = {false};
	ClockLines clock = {.rate_permille = 1000};
	char *copy = strdup(text);
	char *rest = NULL;

	if (copy == NULL)
		return;
	for (char *line = strtok_r(copy, "\n,;", &rest); line != NULL;
		 line = strtok_r(NULL, "\n,;", &rest))
		configure_line(table, line, named, &clock);
	for (int i = 0; i < INJECT_POINTS; i++)
		if (!named[i])
			atomic_store(&table->points[i].action, INJECT_OFF);
	clock_warp(clock.ahead_ms * 1000000, clock.rate_permille);
	free(copy);
}

/*
 * A test waits for this file, if the time that a process is held matters.  A sandboxed process
 * cannot create it, and logs a line instead.
 */
static void
tell_that_one_waits(void)
{
	int file = my_fs == NULL || my_kind == PROC_PEER
				   ? -1
				   : my_fs->open(my_fs, "inject.waits", O_WRONLY | O_CREAT);

	if (file >= 0)
		my_fs->close(my_fs, file);
	else
		log_info("waiting at an injection point");
}

bool
inject_hit(const char *point)
{
	uint32_t passes;
	int at = attached != NULL ? find_point(attached, point) : -1;

	if (at < 0 || atomic_load(&attached->points[at].action) == INJECT_OFF)
		return false;
	passes = atomic_load(&attached->points[at].passes);
	while (passes > 0)
		if (atomic_compare_exchange_weak(&attached->points[at].passes, &passes, passes - 1))
			return false;
	switch (atomic_load(&attached->points[at].action))
	{
		case INJECT_KILL:
			kill(getpid(), SIGKILL);
			return false;
		case INJECT_PLAY_ERROR:
			return true;
		case INJECT_WAIT:
			tell_that_one_waits();
			while (atomic_load(&attached->points[at].action) == INJECT_WAIT)
				nanosleep(&(struct timespec){.tv_nsec = WAIT_LOOK_NS}, NULL);
			return atomic_load(&attached->points[at].action) == INJECT_PLAY_ERROR;
		default:
			return false;
	}
}

#endif /* RUSD_INJECT */
