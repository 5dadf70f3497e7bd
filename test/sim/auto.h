/*
 * auto.h
 *	  What auto.c and scale.c share: hosts that run with --initial-cluster-state=auto.
 *
 * A host has a name, a URL and a volume.  Each id that it draws is a Member of its own, so the
 * checkers of Raft hold without any exception for lost volumes.
 *
 * test/sim/auto.h
 */
#ifndef SIM_AUTO_H
#define SIM_AUTO_H

#include "replication/membership/candidate.h"
#include "replication/membership/reconcile.h"
#include "sim.h"

#define SIM_HOSTS 5
#define SIM_PROBES 32

typedef enum HostState
{
	HOST_STOPPED,
	HOST_WAITING, /* a candidate */
	HOST_RUNNING  /* a member, which may be down for a while */
} HostState;

typedef struct Host
{
	uint32_t number;
	HostState state;
	bool has_started;
	Member *member;      /* has the id of the current process */
	Member *data;        /* owns the volume; NULL if that is empty */
	uint64_t not_before; /* the start of a stopped host, or the end of a candidate's pause */
	uint64_t leaves_at;  /* a removed member becomes a candidate; 0 until another one has told it */
	Candidate candidate;
	bool is_probing;
	ProbeRequest request; /* queued for the candidate, if `inviter` is set */
	History *inviter;
	Reconciler reconciler;
	uint64_t reconciler_of; /* the incarnation of the member */
} Host;

typedef struct SimProbe
{
	Host *from; /* NULL if this one is free */
	Host *to;
	Member *sender;
	uint64_t incarnation; /* of a leader; 0 for a candidate */
	ReconcileAction action;
	PeerKeyCheck check; /* of a leader */
	bool is_returning;
	bool has_report;
	ProbeReport report;
} SimProbe;

typedef enum Chase
{
	CHASE_NONE,
	CHASE_BEGUN,
	CHASE_PAUSED
} Chase;

struct SimHosts
{
	Host hosts[SIM_HOSTS];
	DeclaredList lists[SIM_HOSTS + 1]; /* of the first N hosts */
	SimProbe probes[SIM_PROBES];
	const Member *seed; /* the last one that has bootstrapped */
	const DeclaredList *seed_list;
	uint32_t lost;    /* a bit for each member whose volume is gone */
	uint32_t size;    /* so many hosts are to run */
	uint32_t wanted;  /* the size that is being declared, or 0 */
	uint32_t resizes; /* that have begun */
	uint64_t resize_at;
	uint32_t steps;
	Host *last_actor; /* of the last step */
	Chase chase;
	Roster roster;
};

/* The process ends.  A host that is to run starts again at that time. */
extern void host_stop(Host *host, uint64_t until);
extern Host *host_of(const Member *member);

extern void scale_begin(World *world);
extern void scale_tick(World *world);
/* Something has happened after which a volume may be lost. */
extern void scale_note_step(World *world, Host *actor);
/* Fills in the next call of rusdctl member declare, if one is due. */
extern bool scale_choose(Member *member, Client *client, ClientOp *op);
/* Takes an ENTRY_MEMBER from malloc(). */
extern void auto_fill_op(ClientOp *op, Bytes payload);

#endif /* SIM_AUTO_H */
