/*
 * identity.h
 *	  Finds the user that a token or a certificate names, and what this user may do.
 *
 * A backend remembers the last tokens of its client, with their users and permissions, until users
 * or roles change.  So a request usually costs only a comparison of tokens, and reads no memory
 * that other processes write.
 *
 * src/include/api/rpc/identity.h
 */
#ifndef RPC_IDENTITY_H
#define RPC_IDENTITY_H

#include "api/rpc/call.h"
#include "base/ipc/tokens.h"
#include "storage/store/auth.h"

/* ---- the keys of a user ---- */
typedef struct KeyRange
{
	Bytes begin;
	Bytes end; /* the first key that is not in the range; data NULL: the range has no end */
} KeyRange;

/* The ranges are sorted.  Between two of them there is at least one key that is in neither. */
typedef struct KeyRanges
{
	KeyRange *ranges;
	uint32_t count;
} KeyRanges;

typedef struct Permissions
{
	KeyRanges read;
	KeyRanges write;
} Permissions;

/* The result and its keys lie in the arena, so the roles may be freed. */
extern Status permissions_unite(const AuthRole *roles, uint32_t count, Arena *arena,
								Permissions *permissions);
/* range_end has the same meaning as in a request (KV-20 to KV-23). */
extern bool ranges_cover(const KeyRanges *ranges, Bytes key, Bytes range_end);

/* ---- who asks ---- */
/*
 * How many tokens a backend remembers.  If a client alternates between more tokens than this, the
 * backend must look up the token again for each request.
 */
#define IDENTITIES 8
#define CERTIFIED_NAME_BYTES 1024

typedef struct Identity
{
	Arena arena; /* has all memory that this struct points to */
	/*
	 * AuthState.revision of the state from which the user was read; 0: this Identity is not in use
	 */
	uint64_t revision;
	Bytes token; /* the client's token; data is NULL if a certificate names the user */
	Bytes name;
	uint32_t number; /* AuthUser.number; ENTRY_STRANGER: there is no such user */
	bool is_admin;   /* the user has the role root */
	bool is_old;     /* the JWT is older than the last change of users or roles (AUTH-37) */
	Bytes *roles;    /* the names of the user's roles */
	uint32_t role_count;
	Permissions permissions;
	/* The token must be checked again at this time, because it may have expired. */
	uint64_t look_ns;
	int64_t expires; /* when the JWT expires, in seconds since 1970 */
	uint8_t digest[TOKEN_DIGEST_BYTES];
	/*
	 * The user may write all keys of the lease `lease` while lease_hands() returns the value of
	 * `lease_hands`.
	 */
	int64_t lease;
	uint32_t lease_hands;
	bool has_lease;
	/*
	 * value of Identities.uses at the last use; the Identity with the lowest value is reused first
	 */
	uint64_t used;
} Identity;

typedef struct Identities
{
	Identity places[IDENTITIES];
	uint64_t uses;
	/*
	 * This is true with --client-cert-auth.  The client's certificate may then name the user
	 * (AUTH-42).
	 */
	bool is_certified;
	char certified[CERTIFIED_NAME_BYTES]; /* the name in the certificate; "": it has none */
} Identities;

/*
 * Finds the user that the call's token or certificate names, with the rights in this state.
 * *identity is valid until identify() is called again.  It is NULL if the request names nobody
 * (AUTH-44).
 *
 * Returns RUSD_INVALID_AUTH_TOKEN if the token is not valid.  Returns RUSD_AGAIN if this member has
 * not yet applied the entry that has issued the token.
 */
extern Status identify(RpcCall *call, const Snapshot *snapshot, const AuthState *state,
					   Identity **identity);
/*
 * Returns the name of the call's user, for logs.  Returns the name in a certificate even while
 * authentication is off.  The result is empty if the call names nobody, or if identify() has not
 * found the user.
 */
extern Bytes identity_name(const RpcCall *call);
extern void identities_free(Rpc *rpc);
/*
 * Finds a user by name, for a request without a token.  The caller must destroy identity->arena.
 */
extern Status identify_by_name(const Snapshot *snapshot, Bytes name, Identity *identity);

#endif /* RPC_IDENTITY_H */
