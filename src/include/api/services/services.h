/*
 * services.h
 *	  What the services share with each other and with the front.
 *
 * src/include/api/services/services.h
 */
#ifndef SERVICES_SERVICES_H
#define SERVICES_SERVICES_H

#include "api/rpc/call.h"
#include "api/rpc/rpc.h"
#include "api/services/kvrequest.h"
#include "base/ipc/control.h"
#include "base/ipc/ring.h"
#include "health.pb-c.h"

/* ---- txn.c ---- */
/*
 * Finds the next operation that a transaction has run, and how many keys it has read or deleted.
 * In the first call, `step` is RpcCall.steps.  In each later call it is the result of the previous
 * one.  Returns NULL if this was the last operation.
 */
extern const void *txn_next_step(const void *step, const Etcdserverpb__RequestOp **op,
								 int64_t *keys);

/* ---- lease.c ---- */
/*
 * Returns the lowest TTL of a lease, in whole seconds.  It is one and a half election timeouts
 * (LEASE-3).
 */
extern int64_t lease_least_ttl(void);

/* ---- cluster.c ---- */
/* Trims and sorts the URLs in place. */
extern Status member_urls_check(char **urls, size_t count);
/*
 * If --strict-reconfig-check is set, checks that the change does not endanger the quorum.  If it
 * does, returns RUSD_NOT_ENOUGH_STARTED or RUSD_UNHEALTHY.
 */
extern Status reconfig_check(Rpc *rpc, const Snapshot *snapshot, const EntryMember *change);

/* ---- maintenance.c ---- */
/* Lists the errors of the Status RPC, one per line, without alarms.  Works before readiness. */
extern Status maintenance_conditions(RpcCall *call, Bytes *lines);
/* The result of HashKV (MAINT-31). */
typedef struct HashFound
{
	uint32_t hash;
	int64_t compact_revision;
	int64_t hash_revision;
	int64_t revision; /* the store's revision */
} HashFound;
/*
 * Begins to hash the keys.  The caller's next step must call hashing_slice_of_keys().  `revision`
 * is 0 for the newest revision.  `among_members` is true if the hash will be compared with those of
 * other members (hash_kv_begin).
 */
extern Status hashing_of_keys(RpcCall *call, int64_t revision, bool among_members);
/*
 * If this returns RUSD_AGAIN, the calling step must return RUSD_OK.  The step then runs again for
 * the next slice.
 */
extern Status hashing_slice_of_keys(RpcCall *call, HashFound *found);

/* ---- auth.c ---- */
/* What a request changes in users and roles. */
typedef struct AuthChange
{
	AuthEntry entry;
	/*
	 * The new password in the request; NULL: there is none.  Its hash must become entry.second.
	 */
	char *password;
	/* The hash that the request has.  Only requests from a log of etcd need it (AUTH-12). */
	const char *hashed;
} AuthChange;
/*
 * Also for requests from a log of etcd, so that a restored cluster has the same rights.  Fails with
 * RUSD_PERMISSION_NOT_GIVEN if a role is to get a permission, but the request has none.
 */
extern Status auth_change_of(const ProtobufCMessage *request, AuthChange *change);
/* Returns the body of the log entry.  The strings of the change follow it. */
extern EntryAuth auth_body_of(const AuthEntry *change);
/*
 * These functions are for calls with a password.  secrets_turn() continues the calls whose password
 * has been hashed.  secrets_due() returns the time at which secrets_turn() must be called next.
 */
extern void secrets_turn(Rpc *rpc);
extern uint64_t secrets_due(const Rpc *rpc);
extern void secrets_free(Rpc *rpc);
/*
 * Wipes the password of a call that has failed, or whose answer nobody waits for.  Also works if
 * secret_create() was not called.
 */
extern void secret_forget_unused(RpcCall *call);

#endif /* SERVICES_SERVICES_H */
