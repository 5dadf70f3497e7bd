/*
 * waiting.h
 *	  Lets a member wait for its peers before it has a store.
 *
 * While a child of the postmaster waits, the postmaster forks a responder for each connection
 * (postmaster/responder.c).  It answers probes on the peer port, and reports the member as live but
 * not ready on the other ports.  None of this needs shared memory or a data directory, and the child
 * may block for any time.
 *
 * src/include/bootstrap/startup/waiting.h
 */
#ifndef STARTUP_WAITING_H
#define STARTUP_WAITING_H

#include "replication/membership/probe.h"

#define WAITING_REASON_BYTES 3072

/* What responders serve.  The texts are NUL-terminated. */
typedef struct WaitingState
{
	char reason[WAITING_REASON_BYTES]; /* empty: the member does not wait */
	bool awaits_bootstrap;             /* /readyz?allow=bootstrap passes */
	char response[PROBE_RESPONSE_BYTES];
} WaitingState;

/* An incoming request: the probe of a leader, or the hello of a member that has data. */
typedef struct WaitingCall
{
	ProbeRequest request;  /* zeros for a hello */
	char member_urls[256]; /* of the member that has sent the hello */
} WaitingCall;

/* ---- the child that waits ---- */
/* Begins to wait, or changes what is reported.  Logs `reason` if it is new, and every 30 seconds. */
extern void waiting_publish(const ProbeReport *report, const char *reason);
/* Takes effect with the next waiting_publish(), and lasts until waiting_end(). */
extern void waiting_set_awaits_bootstrap(bool awaits);
/*
 * Sleeps until a call arrives, but at most for `ms`.  Returns true and fills *call if one has
 * arrived.  With NULL, it ignores calls.
 */
extern bool waiting_sleep(int ms, WaitingCall *call);
/* New connections queue again until the node runs. */
extern void waiting_end(void);

/* ---- the postmaster and its other children ---- */
/* Call it before the fork of a child that may wait.  Forgets the previous one.  Logs a failure. */
extern bool waiting_channel_open(void);
/* Returns what the child has published last, or NULL if it does not wait. */
extern const WaitingState *waiting_receive(void);
/* For each child: closes the ends of the channel that it does not use. */
extern void waiting_channel_close(bool may_wait, bool is_responder);
/* For a responder: passes a call to waiting_sleep(), or drops it if too many are queued. */
extern void waiting_pass(const WaitingCall *call);

#endif /* STARTUP_WAITING_H */
