/*
 * census.h
 *	  Decisions that a member takes after probing all voters: whether to declare its --members-file,
 *	  and whether it may stop (--shutdown-quorum-wait).
 *
 * These functions do no I/O.  reconciler/survey.c takes the census.
 *
 * src/include/replication/membership/census.h
 */
#ifndef MEMBERSHIP_CENSUS_H
#define MEMBERSHIP_CENSUS_H

#include "base/format/membership.h"

typedef enum CensusRole
{
	CENSUS_VOTER,
	CENSUS_WITNESS, /* one that votes; it cannot be probed */
	CENSUS_JOINING  /* a learner that the leader will promote */
} CensusRole;

typedef enum Presence
{
	PRESENCE_SILENT, /* or another process responds at its URLs */
	PRESENCE_STOPPING,
	PRESENCE_STAYING
} Presence;

typedef struct CensusMember
{
	uint64_t id;
	CensusRole role;
	Presence presence;
	uint64_t file_digest; /* of its --members-file; 0 if it has no usable one */
	bool is_listed;       /* one of its peer URLs is in the observer's file */
} CensusMember;

typedef struct Census
{
	uint64_t own_id;   /* the observer */
	uint64_t first_id; /* the voter with the lowest name */
	uint32_t count;
	CensusMember members[CONFIG_MEMBERS_MAX]; /* the observer included; no read replicas */
} Census;

/* Returns NULL if the observer is to declare the file with this digest, or else why not. */
extern const char *census_objects_to_file(const Census *census, uint64_t file_digest);

/* May the observer stop now?  It must have reported PRESENCE_STOPPING since before the census. */
extern bool census_allows_stop(const Census *census);

#endif /* MEMBERSHIP_CENSUS_H */
