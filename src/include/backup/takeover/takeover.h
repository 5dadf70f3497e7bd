/*
 * takeover.h
 *	  Converts an etcd data directory in place (--take-over-etcd), and back.
 *
 * src/include/backup/takeover/takeover.h
 */
#ifndef TAKEOVER_TAKEOVER_H
#define TAKEOVER_TAKEOVER_H

typedef enum TakeoverNeed
{
	TAKEOVER_NONE,
	TAKEOVER_DUE,
	TAKEOVER_REFUSED /* the node must not start; the reason is logged */
} TakeoverNeed;

/*
 * For the postmaster, before datadir_open().  Keeps other takeovers and rusdctl undo-takeover out until
 * takeover_unlock().
 */
extern TakeoverNeed takeover_check(void);
extern void takeover_unlock(void);

/*
 * For a child of the postmaster, after TAKEOVER_DUE.  Waits for the other members for any time, as in
 * bootstrap/startup/waiting.h.  Returns true when the directory holds a rusd member, and otherwise logs
 * the reason.  It may be killed at any point.
 */
must_check extern bool takeover_run(void);

/* Returns config.data_dir to etcd, or logs why not.  The caller accepts the loss of later writes. */
must_check extern bool takeover_undo(void);

#endif /* TAKEOVER_TAKEOVER_H */
