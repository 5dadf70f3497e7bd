/*
 * reconcile.h
 *	  What a leader does next to make the members match the declared list.
 *
 * The decisions use only shared memory and their arguments, so the simulator runs them too.  The
 * caller sends the probes and proposes the changes.
 *
 * src/include/replication/membership/reconcile.h
 */
#ifndef MEMBERSHIP_RECONCILE_H
#define MEMBERSHIP_RECONCILE_H

#include "base/ipc/control.h"
#include "replication/membership/probe.h"
#include "storage/store/declared.h"

#define RECONCILE_PROBLEM_BYTES 768

typedef enum FindingKind
{
	FOUND_UNKNOWN, /* not probed in this configuration */
	FOUND_SILENCE,
	FOUND_UNFIT,     /* a waiting process that must not join */
	FOUND_RIVAL,     /* a running member of another history */
	FOUND_CANDIDATE, /* a waiting process that may join */
	FOUND_MEMBER     /* a running member of this history */
} FindingKind;

/* The result of the latest probe of a declared member. */
typedef struct Finding
{
	FindingKind kind;
	uint64_t id;
	bool is_removed; /* the cluster has removed that id */
	uint64_t probe_due_ns;
	char problem[RECONCILE_PROBLEM_BYTES / 2];
} Finding;

/* The caller zeroes it, and sets the first four fields. */
typedef struct Reconciler
{
	uint64_t token; /* probe_digest() of --initial-cluster-token */
	/* If not NULL, a cluster without a list declares its voters.  Names those that never started. */
	const DeclaredList *initial;
	bool (*is_candidate_id)(uint64_t id);
	bool (*is_own_url)(const char *url); /* is it in --initial-advertise-peer-urls? */
	bool admits_none;                    /* [membership-14] The caller may set it at any time. */
	bool replaces_none;                  /* [membership-15] The same. */

	/* Why the members differ from the list; empty if they do not, or if this member does not lead. */
	char problem[RECONCILE_PROBLEM_BYTES];

	ControlState control;
	RaftConfiguration configuration;
	RootHistory history;
	DeclaredState state;
	Roster roster;
	int64_t revision;
	uint64_t judged_at; /* the configuration that the findings belong to */
	Finding findings[CONFIG_MEMBERS_MAX];
} Reconciler;

typedef enum ReconcileKind
{
	RECONCILE_NOTHING,
	RECONCILE_PROPOSE,
	RECONCILE_PROBE
} ReconcileKind;

typedef struct ReconcileAction
{
	ReconcileKind kind;
	/* RECONCILE_PROPOSE: an ENTRY_MEMBER, which the caller frees, and a message for the server log. */
	Bytes payload;
	const char *message;
	/* RECONCILE_PROBE: the target is valid until the next step. */
	const DeclaredMember *target;
	ProbeRequest request;
	bool is_call; /* send the request; otherwise the probe is anonymous */
	uint32_t declared;
	uint64_t judged_at;
} ReconcileAction;

/* After an error, such as a page that cannot be read, the action is RECONCILE_NOTHING. */
extern Status reconcile_step(Reconciler *reconciler, PageAccess *access, uint64_t now_ns,
							 ReconcileAction *action);
/* Takes the response to a probe, however late.  If there is none, `report` is NULL and `error` says why. */
extern void reconcile_take(Reconciler *reconciler, const ReconcileAction *probe,
						   const ProbeReport *report, const char *error);

#endif /* MEMBERSHIP_RECONCILE_H */
