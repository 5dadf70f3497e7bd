/*
 * tokens.h
 *	  The table of simple tokens: which ones were issued to users, and when each was last used on
 *	  this member.
 *
 * The applier writes it, from entries of the kind TOKEN.  It has digests and never a token itself.
 * It belongs to this member alone and is lost with shared memory (AUTH-33).  If it is full, a new
 * token replaces the one that was unused for the longest time.
 *
 * The times of last use are in a region that backends may write.  So a hostile backend could keep a
 * token alive or let it end, but it cannot make one.
 *
 * A process that finds a token must still check it against AuthUser.tokens_after and
 * AuthState.tokens_after.  So nobody has to search for the tokens of a user who was deleted.
 *
 * src/include/base/ipc/tokens.h
 */
#ifndef IPC_TOKENS_H
#define IPC_TOKENS_H

#include "base/ipc/shmem.h"

#define TOKENS_MAX 65536
#define TOKEN_DIGEST_BYTES 32

typedef struct TokenState
{
	uint8_t digest[TOKEN_DIGEST_BYTES];
	uint64_t index; /* index of the entry that issued the token */
	uint64_t user;  /* AuthUser.number */
} TokenState;

typedef struct TokenPlace
{
	_Atomic uint64_t words[sizeof(TokenState) / sizeof(uint64_t)];
	_Atomic uint32_t next; /* the next place of the chain, + 1; 0: this is the last */
	/*
	 * The beginning of a chain, which need not contain the token in this place.  In places[i], this
	 * field is 1 + the number of the first place of chain i.  It is 0 if that chain is empty.
	 */
	_Atomic uint32_t first;
} TokenPlace;

typedef struct TokenTable
{
	cache_aligned _Atomic uint64_t change_count;
	/* All places below this one have a token.  Only for the applier. */
	uint32_t count;
	TokenPlace places[TOKENS_MAX];
} TokenTable;

/*
 * When each token was last used, by the monotonic clock.  Backends write these times, so a faulty
 * backend may write any number.
 */
typedef struct TokenUses
{
	_Atomic uint64_t used_ns[TOKENS_MAX];
} TokenUses;

/*
 * Notes that the token is used.  Returns RUSD_NOT_FOUND if there is no such token, or if it was
 * unused for `ttl_ns`.
 */
extern Status tokens_use(Shm *shm, const uint8_t digest[TOKEN_DIGEST_BYTES], uint64_t now_ns,
						 uint64_t ttl_ns, TokenState *token);
/* Only the applier may call this. */
extern void tokens_put(Shm *shm, const TokenState *token, uint64_t now_ns);

#endif /* IPC_TOKENS_H */
