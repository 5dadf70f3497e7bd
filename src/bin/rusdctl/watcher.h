/*
 * watcher.h
 *	  Watches that survive a lost connection, and go on after their last event.
 *
 * All watches use one stream to one server.  A command adds its watches, and takes their news in a
 * loop:
 *
 *		watcher_add(&watch);				request filled, all else zero
 *		while (watcher_next(&news, others, lengthof(others)))
 *			use news
 *
 * No event is lost or reported twice.  If the connection was lost, the next server must still have
 * the history since the last event.  If that was compacted, the watch ends and says so.
 *
 * src/bin/rusdctl/watcher.h
 */
#ifndef RUSDCTL_WATCHER_H
#define RUSDCTL_WATCHER_H

#include "rpc.h"
#include "rpc.pb-c.h"

typedef enum WatchState
{
	WATCH_ASKED,
	WATCH_CREATED,
	WATCH_OVER
} WatchState;

/* A watch.  The caller allocates it, and must not free it before the watch is over. */
typedef struct Watch
{
	/*
	 * request.start_revision is the first revision that was not reported yet.  If the user has
	 * given no start revision, it is 0 until the server has created the watch.
	 *
	 * If request.progress_notify is set, watcher_next() also returns the progress that the server
	 * tells from time to time.
	 */
	Etcdserverpb__WatchCreateRequest request;
	/* The program that watch.c runs for each event, or NULL.  watch.c does not use this field. */
	char **program;
	char **decoder;                            /* of the command watch, or NULL */
	void (*fail)(int status, const char *why); /* if set, ends the program in place of ctl_fail() */
	WatchState state;
	bool is_plain; /* it asks for no progress notifications on the present stream */
	int64_t id;    /* id that the server has given to the watch on the present stream */
	struct Watch *next;
} Watch;

typedef struct WatchNews
{
	Watch *watch;
	/*
	 * If `answer` has no events and `over` is NULL, all events up to header.revision were reported.
	 */
	const Etcdserverpb__WatchResponse *answer;
	const char *over; /* why the watch has ended; NULL: it goes on */
} WatchNews;

extern void watcher_add(Watch *watch);

/*
 * Waits for news of any watch.  *news is valid until the next call.  Returns false if one of
 * `others` is ready, or if there is nothing to wait for.  Ends the program if no endpoint has ever
 * served and none can be reached, or if all of them refuse the password.
 */
extern bool watcher_next(WatchNews *news, struct pollfd *others, size_t other_count);

#endif /* RUSDCTL_WATCHER_H */
