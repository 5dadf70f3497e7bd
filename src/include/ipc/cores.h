/*
 * cores.h
 *	  While others are there, the backends of one user take only a part of the cores.
 *
 * The kernel gives each process the same time, so who has more connections would get more.  Here
 * each user has an account.  His backends pay into it the time in which they have worked, or were
 * ready to.  If he has taken too much, they pause.  So the kernel sees only a few of them at once,
 * however many there are.
 *
 * There is no queue and no lock, so a backend may stop or die at any instruction.  Every backend may
 * write the accounts.  One that lies can slow others down, but only to CORES_OWN_PART.  Or it makes the
 * node act as if several users were there, which any second client does too.
 *
 * src/include/ipc/cores.h
 */
#ifndef IPC_CORES_H
#define IPC_CORES_H

/* Two users may have the same account by chance. */
#define CORES_ACCOUNTS 1024
/* Stands for the clients of other members.  To store what they write, this member needs cores too. */
#define CORES_OTHER_MEMBERS 0
/* A user is alone when nobody else has been at work for this time. */
#define CORES_ALONE_NS UINT64_C(2000000000)
/* A connection may always work for one in so many ns.  So one that does little never pauses. */
#define CORES_OWN_PART 50
/* Keepalives and pings on the same connection wait meanwhile, so no pause is longer than this. */
#define CORES_PAUSE_MAX_NS UINT64_C(250000000)

/* Owner: any backend, and raft.  Two may write at once: then one of them is forgotten for a moment. */
typedef struct CoreAccounts
{
	_Atomic uint32_t latest_user;
	_Atomic uint64_t latest_ns; /* when he was at work */
	_Atomic uint64_t other_ns;  /* when somebody else was */
	/* For each user, the time up to which he has used up his part. */
	cache_aligned _Atomic uint64_t paid_ns[CORES_ACCOUNTS];
} CoreAccounts;

/* What a connection has worked since it has paid last.  It begins with zeros. */
typedef struct CoreUse
{
	uint64_t worked_ns;
	uint64_t paid_ns;  /* up to when it has used up CORES_OWN_PART */
	uint64_t noted_ns; /* when it has called cores_note_user() last */
	bool has_asked;    /* its client has made a request since then.  Pings do not count */
} CoreUse;

/* Of so many cores, returns how many one user may take beside others. */
extern uint32_t cores_of_user(uint32_t cores);
extern void cores_note_user(CoreAccounts *accounts, uint32_t user, uint64_t now_ns);
/* Have different users been at work within CORES_ALONE_NS? */
extern bool cores_are_shared(const CoreAccounts *accounts, uint64_t now_ns);
/*
 * Pays use->worked_ns, unless that is too little to matter yet.  `cores` is what cores_of_user() returns.
 * Returns how long the connection must pause.
 */
extern uint64_t cores_pay(CoreAccounts *accounts, CoreUse *use, uint32_t user, uint32_t cores,
						  uint64_t now_ns);

#endif /* IPC_CORES_H */
