/*
 * leases.h
 *	  The table of all leases at the applied index.  raft finds out from it which leases have run
 *	  out.
 *
 * Only the applier writes it.  At start, and after an installed state, it fills the table from the
 * records of the system tree (store/write/lease.c).  Any process may read it.  Each lease has a place and
 * keeps it.  A new lease gets the lowest free place, so the used part of the table stays dense and
 * can be read quickly from end to end.  The time of the last renewal is not here: only the leader's
 * raft knows it.
 *
 * Each place has a change count of its own.  The chains that lead to the places share the change
 * count of the table.  A reader never waits for the applier.  If it meets a change it gets
 * RUSD_AGAIN, and looks again in a later turn.
 *
 * src/include/base/ipc/leases.h
 */
#ifndef IPC_LEASES_H
#define IPC_LEASES_H

#include "base/ipc/shmem.h"

/* Never change this: members with different versions of rusd must refuse the same leases. */
#define LEASES_MAX (4 * 1024 * 1024)

typedef struct LeaseState
{
	int64_t id;
	int64_t ttl; /* as granted, in seconds */
	/*
	 * The remaining time in seconds, as the leader last wrote it to the log (LEASE-60).  0 if the
	 * leader has not written it.
	 */
	int64_t remaining;
	/*
	 * The index of the entry that granted the lease.  If the same id is granted again later, this
	 * index is different.  0: the place is free.
	 */
	uint64_t granted_at;
	/* When this member applied the grant, or read the lease from the store at its start. */
	uint64_t applied_ns;
	uint64_t keys;
	uint64_t key_bytes;
	uint64_t longest_key; /* none of its keys has more bytes */
	/*
	 * The index of the latest entry that attached a key while authentication was on
	 * (store/system/leases.c).  0: none.
	 */
	uint64_t attached_at;
	uint64_t attached_by; /* the user of that entry (AuthUser.number) */
	/* Index of the latest entry with which a user other than attached_by has attached a key. */
	uint64_t others_at;
} LeaseState;

typedef struct LeasePlace
{
	_Atomic uint64_t change_count;
	_Atomic uint64_t words[sizeof(LeaseState) / sizeof(uint64_t)];
	_Atomic uint32_t next; /* the next place of the chain, + 1; 0: this is the last */
	/*
	 * The beginning of a chain, which need not contain the lease in this place.  In places[i], this
	 * field is 1 + the number of the first place of chain i.  It is 0 if that chain is empty.
	 */
	_Atomic uint32_t first;
} LeasePlace;

typedef struct LeaseTable
{
	/* Odd while a chain is being changed, and higher after each change. */
	cache_aligned _Atomic uint64_t change_count;
	_Atomic uint32_t end; /* this place and all later ones are free */
	_Atomic uint32_t count;
	_Atomic uint32_t chains; /* number of chains: one for each place that was ever used */
	/* No place below this one is free.  Only for the applier. */
	uint32_t maybe_free;
	_Atomic uint64_t keys; /* keys attached to all leases */
	_Atomic uint64_t key_bytes;
	_Atomic uint64_t with_keys; /* leases that have any */
	/* Depth of the store's deepest tree, to estimate how many pages a revocation needs. */
	_Atomic uint64_t depth;
	uint64_t used[LEASES_MAX / 64]; /* a bit for each used place; only for the applier */
	LeasePlace places[LEASES_MAX];
} LeaseTable;

/* ---- any process ---- */
/* Returns the number of a place.  That place and all later ones are free. */
extern uint32_t leases_end(const Shm *shm);
/* Returns RUSD_NOT_FOUND if the place is free, and RUSD_AGAIN if it is being changed. */
extern Status leases_read(const Shm *shm, uint32_t place, LeaseState *lease);
/* Returns RUSD_AGAIN if the lease or a chain is being changed. */
extern Status leases_find(const Shm *shm, int64_t id, uint32_t *place, LeaseState *lease);
extern uint32_t leases_count(const Shm *shm);
/*
 * Returns a number that changes whenever a lease is added or removed.  Readers compare it before
 * and after they read.
 */
extern uint64_t leases_changes(const Shm *shm);

/* ---- applier; for it leases_find() never returns RUSD_AGAIN ---- */
extern void leases_clear(Shm *shm);
/* Adds or replaces a lease.  The caller must make sure that there are at most LEASES_MAX. */
extern void leases_put(Shm *shm, const LeaseState *lease);
extern void leases_remove(Shm *shm, int64_t id);

#endif /* IPC_LEASES_H */
