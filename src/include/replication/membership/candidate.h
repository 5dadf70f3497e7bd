/*
 * candidate.h
 *	  Turns the probes and calls that an empty or removed member sees into facts for start_decide().
 *
 * These functions do no I/O, so the simulator runs them too.  The caller sends the probes.
 *
 * src/include/replication/membership/candidate.h
 */
#ifndef MEMBERSHIP_CANDIDATE_H
#define MEMBERSHIP_CANDIDATE_H

#include "base/utils/config.h"
#include "replication/membership/decide.h"
#include "storage/store/declared.h"

/* What a peer's member list says about this member. */
typedef enum Standing
{
	STANDING_UNKNOWN,
	STANDING_ETCD, /* the list is etcd's */
	STANDING_ABSENT,
	STANDING_UNSTARTED,
	STANDING_STARTED
} Standing;

typedef struct Sighting
{
	ProbeOutcome outcome;
	const ProbeReport *report; /* with PROBE_ANSWERED */
	const char *error;         /* otherwise */
	Standing standing;
	uint64_t own_id; /* in that list */
} Sighting;

typedef struct CandidatePeer
{
	char url[CONFIG_URL_SIZE]; /* its first one */
	char detail[256];          /* for messages */
	ProbeHistory history;      /* zeros unless it runs */
	uint64_t own_id;
	uint64_t calling_ns; /* until then its last connection counts */
	bool has_answered;
} CandidatePeer;

/* A cluster whose leader has probed this member. */
typedef struct Caller
{
	ProbeRequest request;
	uint64_t until_ns;
} Caller;

/* The caller zeroes it, sets the first group of fields, and calls candidate_begin(). */
typedef struct Candidate
{
	const DeclaredList *list; /* --initial-cluster, which need not have this member */
	ProbeReport report;       /* this member's own; member_id is the candidate id */
	StartFacts facts;         /* the caller maintains the settings, orders and archive */
	uint64_t founded_id;      /* MODE_NEW: the cluster id that follows from the flags */
	char last_write[48]; /* ", no write after TIME" for the data of a removed member; or empty */
	char archive_detail[START_DETAIL_BYTES];
	char nearby[PATH_MAX]; /* the directory of facts.has_data_nearby */

	StartDecision decision;
	char reason[START_TEXT_BYTES];

	uint64_t begun_ns;
	uint64_t listen_ns; /* until then running members get time to call */
	uint64_t quiet_ns;  /* since when the other members are empty or absent; 0: they are not */
	uint64_t round_ns;  /* when the next round begins */
	int next;           /* the peer that this round has reached */
	bool has_changed;   /* a listed member's state or id, in this round */
	bool has_seen_data;
	Caller callers[2]; /* the latest, and the latest of another history */
	CandidatePeer peers[START_PEERS_MAX];
} Candidate;

extern void candidate_begin(Candidate *candidate, uint64_t now_ns);
/* Does this member pass /readyz?allow=bootstrap? */
extern bool candidate_awaits_bootstrap(const Candidate *candidate, uint64_t now_ns);
/* If it returns true, probe the peer `next`, and call candidate_take_sighting(). */
extern bool candidate_must_probe(Candidate *candidate, uint64_t now_ns);
extern void candidate_take_sighting(Candidate *candidate, const Sighting *seen, uint64_t now_ns);
/* Decides if a round is complete, and otherwise returns START_WAIT. */
extern StartAction candidate_step(Candidate *candidate, uint64_t now_ns);
/* Takes a leader's probe.  Returns true if this member is to join with its candidate id. */
extern bool candidate_take_request(Candidate *candidate, const ProbeRequest *request,
								   uint64_t now_ns);
/* The member at these comma-separated URLs has data: SIGN_STORED, or SIGN_CALLING if it has connected. */
extern void candidate_take_sign(Candidate *candidate, const char *urls, PeerSign sign,
								uint64_t now_ns);

#endif /* MEMBERSHIP_CANDIDATE_H */
