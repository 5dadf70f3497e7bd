/*
 * candidate.h
 *	  What an empty or removed member does under --initial-cluster-state=auto: wait, join or bootstrap.
 *
 * These functions do no I/O, so the simulator runs them too.  The caller sends the probes.
 *
 * src/include/replication/membership/candidate.h
 */
#ifndef MEMBERSHIP_CANDIDATE_H
#define MEMBERSHIP_CANDIDATE_H

#include "replication/membership/probe.h"
#include "storage/store/declared.h"

#define CANDIDATE_REASON_BYTES 704

/* What a round of probes has found, in rising order of what it explains. */
typedef enum Sighting
{
	SIGHTING_EMPTY,
	SIGHTING_SILENCE,
	SIGHTING_MISMATCH,
	SIGHTING_DATA,
	SIGHTING_LEADER
} Sighting;

/* The caller zeroes it, sets the first two fields, and calls candidate_begin(). */
typedef struct Candidate
{
	const DeclaredList *list; /* --initial-cluster, which need not have this member */
	ProbeReport report;       /* this member's own; member_id is the candidate id */

	char reason[CANDIDATE_REASON_BYTES]; /* why it waits */

	uint64_t bootstrap_ns; /* not before */
	uint64_t leader_ns;    /* until then the reason is that of a leader's probe */
	uint64_t round_ns;     /* when the next round begins */
	uint32_t next;         /* the index in the list that this round has reached */
	uint32_t empty_rounds; /* in a row, with unchanged candidate ids */
	uint32_t empty_count;  /* in this round */
	bool has_changed;      /* a candidate id, in this round */
	uint64_t ids[CONFIG_MEMBERS_MAX];
	Sighting sighting;
	char finding[CANDIDATE_REASON_BYTES];
} Candidate;

typedef enum CandidateAction
{
	CANDIDATE_WAIT,
	CANDIDATE_PROBE,     /* list->members[next]; then call candidate_take_report() */
	CANDIDATE_BOOTSTRAP, /* alone, with the list as the declared list */
	CANDIDATE_JOIN,      /* the request's cluster, with the candidate id */
	CANDIDATE_REDRAW     /* the candidate id was removed: set another one */
} CandidateAction;

extern void candidate_begin(Candidate *candidate, uint64_t now_ns);
/* May this member ever bootstrap? */
extern bool candidate_is_seed(const Candidate *candidate);
/* Returns CANDIDATE_WAIT, CANDIDATE_PROBE or CANDIDATE_BOOTSTRAP. */
extern CandidateAction candidate_step(Candidate *candidate, uint64_t now_ns);
/* If there is no response, `report` is NULL and `error` says why. */
extern void candidate_take_report(Candidate *candidate, const ProbeReport *report,
								  const char *error);
/* Takes a leader's probe.  Returns CANDIDATE_WAIT, CANDIDATE_JOIN or CANDIDATE_REDRAW. */
extern CandidateAction candidate_take_request(Candidate *candidate, const ProbeRequest *request,
											  uint64_t now_ns);

#endif /* MEMBERSHIP_CANDIDATE_H */
