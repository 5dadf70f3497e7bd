/*
 * survey.h
 *	  The part of the reconciler that runs on every member: --members-file and --shutdown-quorum-wait.
 *
 * src/backend/replication/reconciler/survey.h
 */
#ifndef RECONCILER_SURVEY_H
#define RECONCILER_SURVEY_H

#include "replication/membership/reconcile.h"

/* Reads the member with the next higher ID from the newest root. */
extern Status survey_next_member(PageAccess *access, uint64_t after, StoreMember *member);

/*
 * Compares `file`, the list from --members-file, with the declared list.  Returns NULL if they are
 * equal, or else why they differ.  The action is RECONCILE_PROPOSE if this member is to declare it.
 */
extern const char *survey_members_file(PageAccess *access, const DeclaredList *file,
									   ReconcileAction *action);

/* Call it repeatedly while the postmaster delays a shutdown.  Returns true if that may go ahead. */
extern bool survey_allows_stop(PageAccess *access, uint64_t now_ns, bool *voter_stays);

#endif /* RECONCILER_SURVEY_H */
