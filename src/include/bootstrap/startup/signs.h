/*
 * signs.h
 *	  Signs of an earlier cluster: finds the local ones, and keeps the sources of others [membership-13].
 *
 * src/include/bootstrap/startup/signs.h
 */
#ifndef STARTUP_SIGNS_H
#define STARTUP_SIGNS_H

#include "replication/membership/candidate.h"

/* Sets the facts that follow from flags that expect data, and from nearby data directories. */
extern void signs_gather_local(StartFacts *facts, char nearby[PATH_MAX]);
/* For --check-config and a member without data: logs such a sign.  Returns false if it would exit. */
extern bool signs_check_local(void);

extern void signs_load(Candidate *candidate);
/* Writes or removes the file if the signs have changed. */
extern void signs_store(const Candidate *candidate);

#endif /* STARTUP_SIGNS_H */
