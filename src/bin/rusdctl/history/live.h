/*
 * live.h
 *	  The live cluster as a source of changes.c.
 *
 * src/bin/rusdctl/history/live.h
 */
#ifndef RUSDCTL_HISTORY_LIVE_H
#define RUSDCTL_HISTORY_LIVE_H

#include "changes.h"

/* Gets a change in the range of query->selections[selection], and applies the query's filters. */
typedef void ChangeOffer(const ChangeQuery *query, size_t selection, const KeyChange *change);

/* Returns 0, or an exit status and *error. */
extern int live_changes(const ChangeQuery *query, ChangeOffer *offer, ChangeReach *reach,
						const char **error);

#endif /* RUSDCTL_HISTORY_LIVE_H */
