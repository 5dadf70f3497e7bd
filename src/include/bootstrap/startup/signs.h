/*
 * signs.h
 *	  Signs of an earlier cluster, next to which an empty one must not start [membership-9].
 *
 * Each function writes what it has found, with advice, into `sign`, and leaves it alone otherwise.
 *
 * src/include/bootstrap/startup/signs.h
 */
#ifndef STARTUP_SIGNS_H
#define STARTUP_SIGNS_H

#include "bootstrap/startup/waiting.h"
#include "replication/membership/candidate.h"

#define SIGN_OVERRIDE_ADVICE "; to start an empty cluster all the same, run rusdctl bootstrap"

/* A member that falls silent still has its data, so what it has shown must outlast a restart. */
extern void sign_remember(void);
/* A member of --members-file has data.  That is a sign only for a list that lacks one of them. */
extern void sign_remember_list(void);
/* An earlier start has called one of these two. */
extern void sign_in_marker(char sign[CANDIDATE_REASON_BYTES]);
/* --archive-dir has backups or WAL parts, or cannot be read. */
extern void sign_in_archive(char sign[CANDIDATE_REASON_BYTES]);
/* A member or leader has called that probes of --initial-cluster cannot account for.  Remembers that. */
extern void sign_in_call(const WaitingCall *call, char sign[CANDIDATE_REASON_BYTES]);
/* The listed member `name` has data, or has itself seen a sign. */
extern void sign_in_report(const char *name, const ProbeReport *report,
						   char sign[CANDIDATE_REASON_BYTES]);

/* Has the operator just run "rusdctl bootstrap", which overrides all signs? */
extern bool signs_are_overridden(void);

#endif /* STARTUP_SIGNS_H */
