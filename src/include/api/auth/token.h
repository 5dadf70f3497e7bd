/*
 * token.h
 *	  Tokens.  A client gets one when its user logs in, and sends it with each later request.
 *
 * src/include/api/auth/token.h
 */
#ifndef AUTH_TOKEN_H
#define AUTH_TOKEN_H

#include "base/ipc/tokens.h"
#include "base/utils/arena.h"

typedef enum TokenKind
{
	TOKENS_NONE, /* nobody can log in (AUTH-38) */
	TOKENS_SIMPLE,
	TOKENS_JWT
} TokenKind;

#define TOKEN_LETTERS 16
#define SIMPLE_TOKEN_BYTES (TOKEN_LETTERS + 1 + 20 + 1)

/* Call this before the first fork: backends inherit the keys.  On failure the log says why. */
extern Status tokens_configure(void);
/* Erases the key.  Call this in a process that neither issues nor checks tokens. */
extern void tokens_forget_key(void);
extern TokenKind tokens_kind(void);

/* ---- simple ---- */
/* How long an unused simple token stays valid: --auth-token-ttl, or the default. */
extern uint64_t token_ttl_ns(void);
extern Status token_letters(char letters[TOKEN_LETTERS + 1]);
extern void token_digest(const char letters[TOKEN_LETTERS], uint8_t digest[TOKEN_DIGEST_BYTES]);
/*
 * Does the text have the form of a simple token?  Such a token begins with TOKEN_LETTERS letters.
 * *index becomes the index of the log entry that issued it.
 */
extern bool token_parse(Bytes text, uint64_t *index);

/* ---- JWT (AUTH-35 to AUTH-37) ---- */
typedef struct TokenClaims
{
	char *username; /* lives as long as the arena */
	size_t username_length;
	uint64_t revision;
	uint64_t credential; /* token_credential() at the login; 0: the issuer does not add it */
	int64_t expires;     /* seconds since 1970 */
} TokenClaims;

/*
 * Identifies a password hash.  It is never 0, and reveals nothing about the password, because the hash
 * has a secret salt.
 */
extern uint64_t token_credential(Bytes hash);
/* Makes a token.  Returns RUSD_TOKEN_VERIFY_ONLY if this member has no private key. */
extern Status jwt_make(Arena *arena, Bytes username, uint64_t revision, uint64_t credential,
					   uint64_t now_wall_ns, Bytes *token);
extern Status jwt_read(Arena *arena, Bytes token, uint64_t now_wall_ns, TokenClaims *claims);

#endif /* AUTH_TOKEN_H */
