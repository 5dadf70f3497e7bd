/*
 * fuzz_jwt.c
 *	  JWTs from a stranger, and from somebody who has the key: what is read of them is in bounds.
 *
 * An odd first byte: the rest is a token.  An even one: the rest are the claims of a token that is signed here.
 *
 * test/fuzz/fuzz_jwt.c
 */
#include "rusd.h"

#include <sys/mman.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "../../src/backend/api/auth/auth_int.h"
#include "base/utils/config.h"

#define NOW UINT64_C(1800000000000000000)

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The secret is a file without a name. */
static void
set_up(void)
{
	static char option[128];
	int file = memfd_create("secret", 0);

	Check(file >= 0 && write(file, "geheim", 6) == 6);
	snprintf(option, sizeof(option), "jwt,sign-method=HS256,priv-key=/proc/self/fd/%d", file);
	config.auth_token = option;
	config.bcrypt_cost = 10;
	Check(tokens_configure() == RUSD_OK);
	close(file);
}

static size_t
append(char *token, size_t length, const void *data, size_t size)
{
	int written = EVP_EncodeBlock((uint8_t *) token + length, data, (int) size);

	for (char *at = token + length; *at != '\0'; at++)
		*at = (char) (*at == '+' ? '-' : *at == '/' ? '_' : *at);
	while (written > 0 && token[length + (size_t) written - 1] == '=')
		written--;
	return length + (size_t) written;
}

static Bytes
sign(Arena *arena, Bytes claims)
{
	static const char header[] = "{\"alg\":\"HS256\"}";
	char *token = arena_alloc(arena, 2 * claims.length + 256);
	uint8_t signature[SIGNATURE_MAX];
	size_t length = append(token, 0, header, sizeof(header) - 1), signed_length;

	token[length++] = '.';
	length = append(token, length, claims.data, claims.length);
	signed_length = signature_make(token_keys()->method, token_keys()->key,
								   (Bytes){(uint8_t *) token, length}, signature);
	token[length++] = '.';
	return (Bytes){(uint8_t *) token, append(token, length, signature, signed_length)};
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	TokenClaims claims;
	Arena arena = {0};
	Bytes token;

	if (token_keys()->key == NULL)
		set_up();
	if (size == 0)
		return 0;
	token = (Bytes){data + 1, size - 1};
	if (*data % 2 == 0)
		token = sign(&arena, token);
	if (jwt_read(&arena, token, NOW, &claims) == RUSD_OK)
		Check(claims.username[claims.username_length] == '\0' &&
			  claims.expires > (int64_t) (NOW / 1000000000));
	arena_destroy(&arena);
	return 0;
}
