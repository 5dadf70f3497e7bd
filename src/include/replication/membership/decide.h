/*
 * decide.h
 *	  The pure function that decides how a member starts, and whether it may be forced.
 *
 * src/include/replication/membership/decide.h
 */
#ifndef MEMBERSHIP_DECIDE_H
#define MEMBERSHIP_DECIDE_H

#include "base/format/logposition.h"
#include "base/format/walformat.h"
#include "replication/membership/probe.h"

#define START_PEERS_MAX (2 * CONFIG_MEMBERS_MAX) /* listed members, and other sources of signs */
#define START_TEXT_BYTES 3072
#define START_DETAIL_BYTES 2688
#define START_NO_PEER (-1)

/* What a probe has found.  The states without an answer are the probe's outcome. */
typedef enum PeerState
{
	PEER_CLOSED = PROBE_REFUSED,
	PEER_UNREACHABLE = PROBE_UNREACHABLE,
	PEER_STALLED = PROBE_STALLED,
	PEER_REJECTED = PROBE_REJECTED,
	PEER_SELF,
	/* It has no data. */
	PEER_EMPTY,
	PEER_UNDECIDED,      /* is reading its archive */
	PEER_AWAITS_RESTORE, /* has an archive for the seed to restore */
	PEER_NEEDS_RESTORE,  /* the same, and forbids an empty cluster */
	PEER_HAS_SIGN,
	PEER_OTHER_TARGET, /* the seed would not restore the recovery target of the other one */
	PEER_FORBIDS,
	PEER_MISMATCH, /* another name or token */
	PEER_NOT_AUTO,
	/* It has data. */
	PEER_HALF_JOINED,
	PEER_REMOVED,
	PEER_ETCD,
	PEER_FOREIGN,  /* runs with another token; MODE_EXISTING: with other members */
	PEER_SURVIVOR, /* runs without a leader */
	PEER_LED,
	PEER_EXPECTS, /* its cluster has an unused id for this member */
	PEER_KNOWS,   /* its cluster knows that this member has run */
	PEER_STATE_COUNT
} PeerState;

/* That a peer has shown data, and has not withdrawn that since. */
typedef enum PeerSign
{
	SIGN_NONE,
	SIGN_STORED, /* before this start */
	SIGN_SEEN,
	SIGN_CALLING /* it keeps connecting, and has never answered a probe */
} PeerSign;

typedef struct PeerFacts
{
	PeerState state;
	PeerSign sign;
	uint64_t id;
	uint64_t last_term;
	uint64_t last_index;
} PeerFacts;

typedef enum ArchiveState
{
	ARCHIVE_EMPTY, /* or none is configured */
	ARCHIVE_UNREAD,
	ARCHIVE_FAULTY,
	ARCHIVE_OCCUPIED, /* by data that cannot be restored automatically */
	ARCHIVE_OWNED,    /* by a running cluster; only a seed that would restore it finds out */
	ARCHIVE_WATCHED,  /* restorable, unless its owner turns out to be running */
	ARCHIVE_RESTORABLE,
	ARCHIVE_BUILT,
	ARCHIVE_INSTALLED
} ArchiveState;

/* What a leader's recent probe has said. */
typedef enum LeaderCall
{
	LEADER_SILENT,
	LEADER_OTHER_NAME,
	LEADER_OTHER_TOKEN,
	LEADER_OTHER_HISTORY,
	LEADER_CALLS,
	LEADER_INVITES
} LeaderCall;

typedef enum StartMode
{
	MODE_AUTO,
	MODE_NEW,
	MODE_EXISTING,
	MODE_FORCE_LOCAL, /* --force-new-cluster, and the last check of an accepted request */
	MODE_FORCE        /* the member runs, and has a request of "rusdctl force-new-cluster" */
} StartMode;

typedef struct StartFacts
{
	/* Settings, the directory and the operator's orders. */
	StartMode mode;
	bool is_seed;
	bool forbids;             /* --allow-bootstrap=false */
	bool restores;            /* --restore-from-archive */
	bool has_target;          /* --restore-to-time, --restore-to-revision or --restore-source */
	bool has_recovery_target; /* one of the first two */
	bool is_removed;          /* the directory has the data of a removed member */
	bool has_unnamed_sign;    /* its source cannot be probed */
	bool is_ordered;          /* to bootstrap or to force, and the order has not expired */
	bool has_snapshot;        /* member/snap/db has outlived the member's data */
	bool has_data_nearby;     /* a stopped store, where a slip in the flags would leave it */
	bool expects_etcd;        /* --take-over-etcd, without an explicit --allow-bootstrap=true */
	bool expects_survivor;    /* --force-new-cluster, likewise, if other hosts can connect */
	bool lacks_store;
	bool lacks_entries; /* a WAL repair has set them aside, and has not fetched them again */
	bool
		has_stale_flag; /* the previous start had --force-new-cluster too, and members have joined */
	bool is_only_voter; /* and it serves: it does not wait for its declared size */

	ArchiveState archive;
	LogPosition archived; /* its end in the history of start_newest(), untagged; 0 if unknown */

	LeaderCall call;
	bool has_rival;    /* a history other than the leader's is in reach */
	bool has_round;    /* each peer has been probed */
	bool is_confirmed; /* two rounds agree, and running members have had time to appear */
	bool is_overdue;   /* MODE_FORCE: the bounded wait for silent members is over */
	bool has_majority; /* MODE_FORCE: of voters that run with their data */
	int own;           /* MODE_FORCE: this member among the peers */
	int listed;        /* peers after these are only sources of signs */
	int count;
	PeerFacts peers[START_PEERS_MAX];
} StartFacts;

typedef enum StartAction
{
	START_WAIT,   /* ends by itself, and has no advice */
	START_BLOCK,  /* waits, with advice */
	START_REFUSE, /* fails, with advice; MODE_AUTO waits instead */
	START_BOOTSTRAP,
	START_JOIN,
	START_RESTORE,
	START_FORCE,
	START_RUN /* there is nothing to do */
} StartAction;

typedef enum StartReason
{
#define START_SECTION(title)
#define START_REASON(symbol, row, action, condition, message, advice) REASON_##symbol,
#include "replication/membership/reasonlist.h"
	REASON_COUNT
} StartReason;

typedef struct StartDecision
{
	StartAction action;
	StartReason reason;
	int peer; /* that the reason concerns, or START_NO_PEER */
} StartDecision;

extern StartDecision start_decide(const StartFacts *facts);
/* The ProbeReport.flags by which an empty member passes its own objections to the seed. */
extern uint64_t start_report_flags(const StartFacts *facts);
/* The PEER_SURVIVOR with the newest Raft log, or START_NO_PEER. */
extern int start_newest(const StartFacts *facts);
/* Writes the message, the advice and the row in the manual.  Without a `seed`, each member is one. */
extern void start_explain(StartReason reason, const char *member, const char *seed,
						  const char *detail, char text[START_TEXT_BYTES]);

#endif /* MEMBERSHIP_DECIDE_H */
