/*
 * inject.h
 *	  Injection points, for tests: INJECT("wal-before-sync") does nothing unless the build has
 *	  RUSD_INJECT.
 *
 * A test attaches an action to a point.  It does so by the variable RUSD_INJECT at start, or by the
 * file inject in the data directory.  To change it, the test writes inject.new and sends SIGUSR2;
 * the postmaster renames it to inject when the lines are in force.  Each line is
 * "point=action[:count]"; count says how many passes have no effect first.  The actions are:
 *
 * kill   SIGKILL to the process itself
 * wait   the process makes the file inject.waits, and waits until the action is changed
 * error  INJECT_ERROR gives true
 * off
 *
 * Two lines are not points but bend the clocks of the node (port/clock.h).  "clock-ahead=ms" is the
 * sum of all jumps so far.  "clock-rate=permille" is the speed; without it the clocks run as fast
 * as the machine's.
 *
 * src/include/base/ipc/inject.h
 */
#ifndef IPC_INJECT_H
#define IPC_INJECT_H

#define INJECT_POINTS 64
#define INJECT_NAME_BYTES 40

typedef struct InjectTable
{
	struct
	{
		char name[INJECT_NAME_BYTES];
		_Atomic uint32_t action;
		_Atomic uint32_t passes; /* how many more times the point is passed without effect */
	} points[INJECT_POINTS];
} InjectTable;

#ifdef RUSD_INJECT
extern void inject_attach(InjectTable *table);
/*
 * Only the postmaster calls this.  `text` has lines as in the file inject.  Points without a line
 * are switched off.
 */
extern void inject_configure(InjectTable *table, const char *text);
/* Returns true if the caller must behave as if an error had occurred. */
extern bool inject_hit(const char *point);
#define INJECT(point) ((void) inject_hit(point))
#define INJECT_ERROR(point) inject_hit(point)
#else
#define inject_attach(table) ((void) (table))
#define INJECT(point) ((void) 0)
#define INJECT_ERROR(point) false
#endif

#endif /* IPC_INJECT_H */
