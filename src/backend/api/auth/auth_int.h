/*
 * auth_int.h
 *	  Types and functions that the files of auth/ share.
 *
 * src/backend/api/auth/auth_int.h
 */
#ifndef AUTH_INT_H
#define AUTH_INT_H

#include "api/auth/password.h"
#include "api/auth/token.h"
#include "network/tls/keys.h"

/* ---- password.c: any thread may call these ---- */
/* Makes a hash.  `salt` has PASSWORD_SALT_BYTES bytes, or is NULL for a random salt. */
extern Status password_hash(const char *secret, int cost, const char *salt,
							char hash[PASSWORD_HASH_BYTES]);
/*
 * Returns RUSD_AUTH_FAILED if the password is wrong.  The call always takes as long as making a
 * hash.
 */
extern Status password_check(const char *secret, int cost, const char *hash, bool matches_empty);

/* Returns how many backends may hash at the same time: half of the cores, but at least one. */
extern uint32_t turns_most(void);
/*
 * Returns how many backends are ahead of this one in the queue.  If there are fewer than
 * turns_most(), this backend may hash.
 */
extern uint32_t turn_place(const Shm *shm, uint32_t slot);

/* ---- rootpassword.c ---- */
/* Reads --root-password-file or else the copy.  Returns NULL if it matches the hash, or why not. */
extern const char *root_password_compare(bool reads_file, const char hash[PASSWORD_HASH_BYTES]);

/* ---- token.c: keys of JWTs ---- */
typedef struct SignMethod SignMethod;

typedef struct TokenKeys
{
	const SignMethod *method;
	EVP_PKEY *key;
	bool can_sign;
	int64_t ttl_ns; /* how long a new token is valid */
} TokenKeys;

/* Returns the keys that --auth-token names. */
extern const TokenKeys *token_keys(void);

#define SIGNATURE_MAX 2048 /* enough for an RSA key of 16,384 bits */

/* Returns the length of the signature, or 0 if it could not be made. */
extern size_t signature_make(const SignMethod *method, EVP_PKEY *key, Bytes message,
							 uint8_t signature[SIGNATURE_MAX]);

#endif /* AUTH_INT_H */
