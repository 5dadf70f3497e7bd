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
#define BOOTSTRAP_FORBIDDEN                                                                        \
	"this member has no data, and --allow-bootstrap=false forbids an empty cluster: check that "   \
	"its volume is mounted; if its cluster still exists, rejoin it; restore a backup only if all " \
	"members are lost"

/* What a round of probes has found, in rising order of what it explains. */
typedef enum Sighting
{
	SIGHTING_EMPTY,
	SIGHTING_SILENCE,
	SIGHTING_SIGN,
	SIGHTING_MISMATCH,
	SIGHTING_DATA,
	SIGHTING_LEADER
} Sighting;

/* A cluster whose leader has probed this member. */
typedef struct Caller
{
	ProbeHistory history;
	uint64_t until_ns;
} Caller;

/* The caller zeroes it, sets the first two fields, and calls candidate_begin(). */
typedef struct Candidate
{
	const DeclaredList *list; /* --initial-cluster, which need not have this member */
	ProbeReport report;       /* this member's own; member_id is the candidate id */

	/* The caller may set these five at any time. */
	bool has_seen_data;  /* a member with data has connected or responded */
	bool has_obstacle;   /* in this round, a probe has failed although a process may listen */
	char last_write[48]; /* ", no write after TIME" for the data of a removed member; or empty */
	bool is_ordered;     /* by "rusdctl bootstrap", which overrides signs */
	char sign[CANDIDATE_REASON_BYTES]; /* of an earlier cluster, such as an archive; or empty */

	char reason[CANDIDATE_REASON_BYTES]; /* why it waits */

	uint64_t bootstrap_ns; /* not before */
	uint64_t quiet_ns;     /* since when the other members are empty or absent; 0: they are not */
	uint64_t leader_ns;    /* until then the reason is that of a leader's probe */
	uint64_t round_ns;     /* when the next round begins */
	uint32_t next;         /* the index in the list that this round has reached */
	uint32_t empty_rounds; /* in a row, with unchanged candidate ids */
	uint32_t empty_count;  /* in this round */
	bool has_changed;      /* a candidate id, in this round */
	bool has_round;        /* each listed member has been probed once */
	uint64_t ids[CONFIG_MEMBERS_MAX];
	ProbeHistory running[CONFIG_MEMBERS_MAX]; /* of each listed member; zeros unless it runs */
	Caller callers[2];                        /* the latest, and the latest of another history */
	uint32_t led;                             /* with SIGHTING_LEADER: the member that has one */
	Sighting sighting;
	char finding[CANDIDATE_REASON_BYTES];
} Candidate;

typedef enum CandidateAction
{
	CANDIDATE_WAIT,
	CANDIDATE_PROBE,     /* list->members[next]; then call candidate_take_report() */
	CANDIDATE_ASK,       /* list->members[led], whether "member add" has added this member */
	CANDIDATE_BOOTSTRAP, /* alone, with the list as the declared list */
	CANDIDATE_JOIN,      /* the request's cluster, with the candidate id */
	CANDIDATE_REDRAW     /* the candidate id was removed: set another one */
} CandidateAction;

extern void candidate_begin(Candidate *candidate, uint64_t now_ns);
/* May this member ever bootstrap? */
extern bool candidate_is_seed(const Candidate *candidate);
/* Does this member pass /readyz?allow=bootstrap? */
extern bool candidate_awaits_bootstrap(const Candidate *candidate, uint64_t now_ns);
/* Returns CANDIDATE_WAIT, CANDIDATE_PROBE, CANDIDATE_ASK or CANDIDATE_BOOTSTRAP. */
extern CandidateAction candidate_step(Candidate *candidate, uint64_t now_ns);
/* If there is no response, `report` is NULL and `error` says why. */
extern void candidate_take_report(Candidate *candidate, const ProbeReport *report,
								  const char *error);
/* Takes a leader's probe.  Returns CANDIDATE_WAIT, CANDIDATE_JOIN or CANDIDATE_REDRAW. */
extern CandidateAction candidate_take_request(Candidate *candidate, const ProbeRequest *request,
											  uint64_t now_ns);

#endif /* MEMBERSHIP_CANDIDATE_H */
