/*
 * signs.h
 *	  Keeps the sources of signs of an earlier cluster across restarts [membership-13].
 *
 * src/include/bootstrap/startup/signs.h
 */
#ifndef STARTUP_SIGNS_H
#define STARTUP_SIGNS_H

#include "replication/membership/candidate.h"

extern void signs_load(Candidate *candidate);
/* Writes or removes the file if the signs have changed. */
extern void signs_store(const Candidate *candidate);

#endif /* STARTUP_SIGNS_H */
