/*
 * probe.h
 *	  Probes: HTTP requests to the peer port that ask a member who it is, even if it has no data.
 *
 * doc/internals/formats/probe.md describes the encoding.  replication/peer/probe.h sends a probe.
 *
 * src/include/replication/membership/probe.h
 */
#ifndef MEMBERSHIP_PROBE_H
#define MEMBERSHIP_PROBE_H

#include "base/ipc/shmem.h"

#define PROBE_PATH "/probe"
#define PROBE_HEADER "x-rusd-probe"
#define PROBE_NAME_BYTES 256
#define PROBE_REQUEST_BYTES 160
#define PROBE_EXTRA_BYTES 32768
#define PROBE_RESPONSE_BYTES (PROBE_EXTRA_BYTES + 512)

/* How a request to a peer has ended, in rising order of the evidence that a process runs there. */
typedef enum ProbeOutcome
{
	PROBE_REFUSED,     /* nothing listens, or the host name does not resolve */
	PROBE_UNREACHABLE, /* no connection, for any other reason */
	PROBE_STALLED,     /* connected, and then timed out */
	PROBE_REJECTED,    /* connected, but TLS has failed or the response is not valid */
	PROBE_ANSWERED
} ProbeOutcome;

typedef enum ProbeState
{
	PROBE_EMPTY,   /* waits, and has no data */
	PROBE_REMOVED, /* waits, and has the data of a removed member */
	PROBE_ETCD,    /* waits, and has data of etcd */
	PROBE_MEMBER,  /* runs */
	PROBE_STATE_COUNT
} ProbeState;

/* The bits of ProbeReport.flags. */
#define PROBE_RESTORED 1        /* its store comes from a restore or takeover */
#define PROBE_SAW_CLUSTER 2     /* it is empty, but has seen a sign of an earlier cluster */
#define PROBE_FORBIDS 4         /* it has --allow-bootstrap=false or a recovery target */
#define PROBE_FORCED 8          /* only in a request: the history has been forced */
#define PROBE_AWAITS_RESTORE 16 /* its only sign is an archive that the seed is to restore */
#define PROBE_UNDECIDED 32      /* its only sign is an archive that it has not read yet */
#define PROBE_STOPPING 128      /* it delays its shutdown for --shutdown-quorum-wait */

/* The response.  A number is 0 if it does not apply or is not known. */
typedef struct ProbeReport
{
	ProbeState state;
	uint64_t token;     /* probe_digest() of --initial-cluster-token */
	uint64_t member_id; /* PROBE_EMPTY and PROBE_REMOVED: the candidate id */
	uint64_t cluster_id;
	uint64_t history_id;
	uint64_t leader_id;
	uint64_t last_term; /* of the last entry in the Raft log */
	uint64_t last_index;
	uint64_t revision;
	uint64_t flags;
	uint64_t file_digest; /* declared_digest() of a running member's --members-file */
	char name[PROBE_NAME_BYTES];
	char extra[PROBE_EXTRA_BYTES]; /* a takeover's report, or an empty member's recovery target */
} ProbeReport;

/* What a leader says to a declared member.  Other senders leave it out, which reads as zeros. */
typedef struct ProbeRequest
{
	uint64_t token;
	uint64_t name; /* probe_digest() of the declared name */
	uint64_t cluster_id;
	uint64_t history_id;
	uint64_t member_id;  /* the id that the cluster has for this name: an invitation to use it */
	uint64_t removed_id; /* the id in the previous response, if the cluster has removed it */
	uint64_t revision;
	uint64_t flags; /* PROBE_RESTORED and PROBE_FORCED */
} ProbeRequest;

/* Which data a member has.  The history id is 0 until it is known. */
typedef struct ProbeHistory
{
	uint64_t cluster_id;
	uint64_t history_id;
} ProbeHistory;

static inline bool
probe_histories_differ(ProbeHistory a, ProbeHistory b)
{
	return (a.cluster_id != 0 && b.cluster_id != 0 && a.cluster_id != b.cluster_id) ||
		   (a.history_id != 0 && b.history_id != 0 && a.history_id != b.history_id);
}

/* Of a ProbeReport or a ProbeRequest. */
#define PROBE_HISTORY(probe) ((ProbeHistory){(probe)->cluster_id, (probe)->history_id})

/* How long a member may take to respond: an election timeout, but at least a second. */
extern int probe_timeout_ms(void);
/* A leader or peer that is running calls a waiting member at least once in this time. */
extern uint64_t probe_call_interval_ns(void);

/* A checksum for comparing settings.  It is never 0, and keeps nothing secret. */
extern uint64_t probe_digest(const char *text);

/* Clears the report, and fills in this member's name and token. */
extern void probe_report_init(ProbeReport *report, ProbeState state);
/* The report of a running member.  Returns false if it is not known yet: try again later. */
extern bool probe_report_running(const Shm *shm, ProbeReport *report);
/* Does the request prove that the cluster of this running member has removed it? */
extern bool probe_proves_removal(const Shm *shm, const ProbeRequest *request);

extern void probe_report_encode(const ProbeReport *report, char text[PROBE_RESPONSE_BYTES]);
must_check extern bool probe_report_decode(const char *text, ProbeReport *report);

/* The value of PROBE_HEADER.  A missing or malformed value decodes to zeros. */
extern void probe_request_encode(const ProbeRequest *request, char text[PROBE_REQUEST_BYTES]);
extern ProbeRequest probe_request_decode(Bytes value);

#endif /* MEMBERSHIP_PROBE_H */
