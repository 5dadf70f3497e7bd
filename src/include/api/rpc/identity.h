/*
 * identity.h
 *	  Finds the user that a token or a certificate names, and what this user may do.
 *
 * Each connection has an LRU cache of tokens, with their users and permissions, which is valid until
 * users or roles change.  So a request usually costs one hash lookup, however many users share the
 * connection, and reads no memory that other processes write.
 *
 * src/include/api/rpc/identity.h
 */
#ifndef RPC_IDENTITY_H
#define RPC_IDENTITY_H

#include <sys/queue.h>

#include "api/rpc/call.h"
#include "api/rpc/permissions.h"
#include "base/ipc/tokens.h"
#include "base/utils/hashtable.h"

#define CERTIFIED_NAME_BYTES 1024

typedef struct Identity
{
	HashNode node;
	TAILQ_ENTRY(Identity) link;
	Arena arena;       /* in the cache, it also contains this struct */
	uint64_t revision; /* AuthState.revision of the state from which the user was read */
	Bytes token;       /* the client's token; data is NULL if a certificate names the user */
	Bytes name;
	uint32_t name_hash;    /* auth_name_hash() */
	uint32_t number;       /* AuthUser.number; ENTRY_STRANGER: there is no such user */
	uint64_t tokens_after; /* AuthUser.tokens_after */
	uint64_t credential;   /* token_credential(); 0: there is no such user */
	bool is_admin;         /* the user has the role root */
	bool is_simple;        /* `token` is a simple token */
	/* The JWT names no credential, and predates the last change of users or roles (AUTH-37). */
	bool is_old;
	Bytes *roles; /* the names of the user's roles */
	uint32_t role_count;
	Permissions permissions; /* empty for an administrator */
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
	uint64_t used_ns;
} Identity;

typedef struct Identities
{
	HashTable by_token;
	TAILQ_HEAD(, Identity) by_use; /* least recently used first */
	/*
	 * This is true with --client-cert-auth.  The client's certificate may then name the user
	 * (AUTH-42).
	 */
	bool is_certified;
	bool needs_login; /* --client-cert-auth, but no TLS at a URL that other hosts can reach */
	char certified[CERTIFIED_NAME_BYTES]; /* the name in the certificate; "": it has none */
	Identity *again; /* the latest result of identify_again() in this iteration, or NULL */
} Identities;

/*
 * Finds the user that the call's token or certificate names, with the rights in this state.
 * *identity is valid until the next identify() or the end of the iteration.  It is NULL if the
 * request names nobody (AUTH-44).
 *
 * Returns RUSD_INVALID_AUTH_TOKEN if the token is not valid.  Returns RUSD_AGAIN if this member has
 * not yet applied the entry that has issued the token.
 */
extern Status identify(RpcCall *call, const Snapshot *snapshot, const AuthState *state,
					   Identity **identity);
/*
 * Like identify(), for a call that has been authorized before (call->principal).  Its token may have
 * expired since.  Returns RUSD_USER_EMPTY or RUSD_INVALID_AUTH_TOKEN if the client must log in, and
 * RUSD_RIGHTS_CHANGED if its certificate now names another user.
 */
extern Status identify_again(const RpcCall *call, const Snapshot *snapshot, const AuthState *state,
							 Identity **identity);
/*
 * Returns the name of the call's user, for logs.  Returns the name in a certificate even while
 * authentication is off.  The result is empty if the call names nobody, or if identify() has not
 * found the user.
 */
extern Bytes identity_name(const RpcCall *call);
extern void identities_init(Rpc *rpc);
/* Ends an iteration.  Also shrinks a large cache by unused tokens; identities_due() says when. */
extern void identities_tidy(Rpc *rpc);
extern uint64_t identities_due(const Rpc *rpc);
/* Empties the cache, which stays usable. */
extern void identities_free(Rpc *rpc);
/*
 * Finds a user by name, for a request without a token.  The caller must call identity_destroy().
 */
extern Status identify_by_name(const Snapshot *snapshot, Bytes name, Identity *identity);
extern void identity_destroy(Identity *identity);

#endif /* RPC_IDENTITY_H */
