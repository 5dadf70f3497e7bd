/*
 * test_jwt.c
 *	  JWTs of every method made and read; damaged, ended, of others; keys as people have them; and what --auth-token refuses.  Simple tokens by
 *	  their looks.
 *
 * test/unit/api/test_jwt.c
 */
#include "rusd.h"

#include <unistd.h>

#include <openssl/evp.h>
#include <openssl/pem.h>

#include "api/auth/token.h"
#include "base/utils/config.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/tree.h"

#define NS_PER_SECOND UINT64_C(1000000000)
#define NOW (UINT64_C(1800000000) * NS_PER_SECOND)

static char directory[] = "/tmp/rusd-jwt-XXXXXX";
static char option[1024]; /* --auth-token */

static const struct
{
	const char *method;
	const char *key;
} methods[] = {
	{"HS256", "secret"}, {"HS384", "secret"}, {"HS512", "secret"}, {"RS256", "rsa"},
	{"RS384", "rsa"},    {"RS512", "rsa"},    {"PS256", "rsa"},    {"PS384", "rsa"},
	{"PS512", "rsa"},    {"ES256", "p256"},   {"ES384", "p384"},   {"ES512", "p521"},
	{"EdDSA", "ed"},
};

/* Made by etcd 3.7.4 for the user root at revision 3, at these seconds; and the public keys. */
static const char rsa_public[] =
	"-----BEGIN PUBLIC KEY-----\n"
	"MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEAieiPZOKbko6JrSSbg8OY\n"
	"X/CDG9GsjXK0lRnivsvpETLKDmTCw6f0+v20btg/VEDKdSAK2NEws84e/2wHCby4\n"
	"uzg00gyMGxL1RLBL17qsw4sgc1GOVz19GieGFXW3i+3SOkmJvyZqcvZbbct9FmbD\n"
	"MbxR93LRLQf40V2hiqFIeiEMZdY7eRL2VIWgoKZnDqtyqIUnyUtPazAT9Ssb34ea\n"
	"0ORUTENje2ux5k/szgxK0ncvajCFH4+IKncfZdb7iAWMQVN15FOEnqmCcEB64tjX\n"
	"VffJOfTC+J/uZraryZfaZlu0eWNiU5dmNsNv0vGmbj3EXHYdXoaNAz6/Va9vZmw4\n"
	"tQIDAQAB\n"
	"-----END PUBLIC KEY-----\n";

static const struct
{
	const char *method;
	const char *key;
	uint64_t seconds;
	const char *token;
} of_etcd[] = {
	{"HS256", "geheim\n", 1797830627,
	 "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJleHAiOjE3OTc4MzEyMjcsInJldmlzaW9uIjozLCJ1c2VybmFtZ"
	 "SI6InJvb3QifQ.b8tncheAgqytUwAPOnQBVUZ1wjJg8NDtyQ6jjADLgsg"},
	{"RS384", rsa_public, 1797830629,
	 "eyJhbGciOiJSUzM4NCIsInR5cCI6IkpXVCJ9.eyJleHAiOjE3OTc4MzEyMjgsInJldmlzaW9uIjozLCJ1c2VybmFtZ"
	 "SI6InJvb3QifQ.Vgl2LG2zBechOPNF2Y8DgP4Z-D2dUOWs1xZvL_PWXjXqfrGMZr-ONw8qo-fovRIQyzc0RezQOAkr"
	 "KvFv0Otl6x4jhLcVhorYlKbIqSXDob2wUd3QkmDEHKf02A-7XkWUx25cR-ApPA5l3LIjwKwEuTsTh7LUlQ7ZTtpiug"
	 "yQJjVLmOfmap6lsibsRfwAb7y8PXnMoN3loUlBOCItJ3nwjHvey-Ecu5Ibc870nRQlr2Q0pzcyOTWLyvz3lbiAVay2"
	 "bLeyFGZWz86ElV66vQbEUkEIKWKuEZHKGDKzNc2wes2GDYX_V3J_gLiquYA-73rENLdSG1KFOSbHf_34hpJTVw"},
	{"PS256", rsa_public, 1797830631,
	 "eyJhbGciOiJQUzI1NiIsInR5cCI6IkpXVCJ9.eyJleHAiOjE3OTc4MzEyMzEsInJldmlzaW9uIjozLCJ1c2VybmFtZ"
	 "SI6InJvb3QifQ.PE4cJvrIvJPbm4bwINs88gjgWvYIfG20q0hgwUUJ1J12T0gQH6ykLql0NPmpQYMOLC0obTlnjJIG"
	 "OMKLl3jk2Ndu1htcRTxVx11paa4WGWqRJ68jD7T6IlJN3URvZZz2p9rQ31izq1C8zsrHyDwYsg5oSGLYLzNdIpD3Lc"
	 "j8dQC6DdmMAbRLnNRLn7npLCDp9n6Ukmo8WkrFUDbKmIvdIWmaf1CiVSeqeSJrkcOH-h_e_2IJC7WfOCWmLUqnlDRI"
	 "ljTLoDQMTkwz0M1MRADhu_IkvxOs3i0Ytq88-53bFFKmJWCWRyCp91Ymbgmr_DzxKRzgN6U5r4cuUokdx-YrIw"},
	{"ES256",
	 "-----BEGIN PUBLIC KEY-----\n"
	 "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEwSUwiZJox59oZ/0t/DzFit7gd5u2\n"
	 "i+Jckc3gkG5wHrNuoGTc3gbhsxVu2Ov9lYdvozwtZ+toL30ZShenI3Mesg==\n"
	 "-----END PUBLIC KEY-----\n",
	 1797830634,
	 "eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCJ9.eyJleHAiOjE3OTc4MzEyMzQsInJldmlzaW9uIjozLCJ1c2VybmFtZ"
	 "SI6InJvb3QifQ.-lIXpe_me8kM_TsfmtVad7tmnp6C8o1JT7z8lyLezhcxsbTnouUBD6bJQek3KIzdrp7t8-NNld1p"
	 "X5US2VdFsw"},
	{"ES512",
	 "-----BEGIN PUBLIC KEY-----\n"
	 "MIGbMBAGByqGSM49AgEGBSuBBAAjA4GGAAQApAV4+lS1lJkE8wzynBB0L/6GzdH4\n"
	 "3DwGhbfFQD6wnsOum9fKwFdMpzNk6cIxqkA+zVrJ9/G3XQpc/Vd9bDmx39YAANBN\n"
	 "hzQYPaAFtrw95OSwDRCkTdC2VE0IWD0xeFZeVtww62LimsmIg/8uOuCFL+Uswx35\n"
	 "bfdaRGGAuunWhVvQkx0=\n"
	 "-----END PUBLIC KEY-----\n",
	 1797830638,
	 "eyJhbGciOiJFUzUxMiIsInR5cCI6IkpXVCJ9.eyJleHAiOjE3OTc4MzEyMzgsInJldmlzaW9uIjozLCJ1c2VybmFtZ"
	 "SI6InJvb3QifQ.AXlOcbAH_s0L_B2cpnUqjR2He_Nb2Gmi5GEFR1bAzKvDgfgOsSvuSrJVoRt68UgCHGl6W5h7OqK-"
	 "NbzE75UHROdRAbBrN0YlCK67Crhlov5Q8AoSoXrUUXxxBcsOW7nDjXVbLpSnKYQGp6KyGkHIPD63Qx-vt1v1ZJx7gF"
	 "it5K0teQjC"},
	{"EdDSA",
	 "-----BEGIN PUBLIC KEY-----\n"
	 "MCowBQYDK2VwAyEADo71ce5IkvHznvsQUfdvhOkErL2R3eIicOEUrEBsYEc=\n"
	 "-----END PUBLIC KEY-----\n",
	 1797830639,
	 "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.eyJleHAiOjE3OTc4MzEyMzksInJldmlzaW9uIjozLCJ1c2VybmFtZ"
	 "SI6InJvb3QifQ.h1uaQvvX86O2RSQs0wKiSrBT_oN7eQzpzZSxz4Pa6QI3WuTxCzaFMY6TIm2wDR8fPB3OB7h24mUz"
	 "fgZyESx2Cw"},
};

static Bytes
text(const char *string)
{
	return (Bytes){(const uint8_t *) string, strlen(string)};
}

static FILE *
create(const char *name)
{
	char path[256];
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s", directory, name);
	file = fopen(path, "w");
	assert_non_null(file);
	return file;
}

/*
 * Writes three files: `name` with the private key, `name`.pub with the public one, `name`.old with
 * the private one in its older form.
 */
static void
make_pair(const char *name, EVP_PKEY *key)
{
	char other[64];
	FILE *file = create(name);
	BIO *bio;

	assert_non_null(key);
	assert_int_equal(PEM_write_PKCS8PrivateKey(file, key, NULL, NULL, 0, NULL, NULL), 1);
	fclose(file);
	snprintf(other, sizeof(other), "%s.pub", name);
	file = create(other);
	assert_int_equal(PEM_write_PUBKEY(file, key), 1);
	fclose(file);
	snprintf(other, sizeof(other), "%s.old", name);
	file = create(other);
	fputs("\xef\xbb\xbf", file);
	bio = BIO_new_fp(file, BIO_CLOSE);
	if (EVP_PKEY_get_base_id(key) != EVP_PKEY_ED25519)
		assert_int_equal(PEM_write_bio_PrivateKey_traditional(bio, key, NULL, NULL, 0, NULL, NULL),
						 1);
	BIO_free(bio);
	EVP_PKEY_free(key);
}

static int
set_up(void **state)
{
	FILE *file;

	(void) state;
	assert_non_null(mkdtemp(directory));
	make_pair("rsa", EVP_RSA_gen(2048));
	make_pair("other", EVP_RSA_gen(2048));
	make_pair("short", EVP_RSA_gen(512));
	make_pair("p256", EVP_EC_gen("P-256"));
	make_pair("p384", EVP_EC_gen("P-384"));
	make_pair("p521", EVP_EC_gen("P-521"));
	make_pair("ed", EVP_PKEY_Q_keygen(NULL, NULL, "ED25519"));
	file = create("secret");
	fputs("geheim\n", file);
	fclose(file);
	fclose(create("empty"));
	return 0;
}

static int
tear_down(void **state)
{
	(void) state;
	tokens_forget_key();
	return remove_tree(directory);
}

/* Sets --auth-token to this value.  A % in it stands for the directory. */
static Status
configure(const char *value)
{
	size_t length = 0;

	option[0] = '\0';
	for (; *value != '\0'; value++)
		length += (size_t) snprintf(option + length, sizeof(option) - length, "%.*s",
									*value == '%' ? (int) sizeof(directory) : 1,
									*value == '%' ? directory : value);
	tokens_forget_key();
	config.auth_token = option;
	return tokens_configure();
}

static void
use_method(size_t i, const char *more)
{
	char value[128];

	snprintf(value, sizeof(value), "jwt,sign-method=%s,priv-key=%%/%s%s", methods[i].method,
			 methods[i].key, more);
	assert_int_equal(configure(value), RUSD_OK);
	assert_int_equal(tokens_kind(), TOKENS_JWT);
}

static void
each_method(void **state)
{
	Arena arena = {0};

	(void) state;
	for (size_t i = 0; i < lengthof(methods); i++)
	{
		TokenClaims claims;
		Bytes token;

		use_method(i, ",ttl=10m");
		assert_int_equal(jwt_make(&arena, text("j\xc3\xb6rg \"1\"\n"), 42,
								  token_credential(text("hash")), NOW, &token),
						 RUSD_OK);
		assert_int_equal(jwt_read(&arena, token, NOW, &claims), RUSD_OK);
		assert_int_equal(claims.username_length, 10);
		assert_string_equal(claims.username, "j\xc3\xb6rg \"1\"\n");
		assert_int_equal(claims.revision, 42);
		assert_int_equal(claims.credential, token_credential(text("hash")));
		assert_int_equal(claims.expires, NOW / NS_PER_SECOND + 600);
		assert_int_equal(jwt_read(&arena, token, NOW + 600 * NS_PER_SECOND - 1, &claims), RUSD_OK);
		assert_int_equal(jwt_read(&arena, token, NOW + 600 * NS_PER_SECOND, &claims),
						 RUSD_INVALID_AUTH_TOKEN);

		/* With the public key alone a member can check tokens, but not make them. */
		if (i >= 3)
		{
			char value[128];

			snprintf(value, sizeof(value), "jwt,sign-method=%s,pub-key=%%/%s.pub",
					 methods[i].method, methods[i].key);
			assert_int_equal(configure(value), RUSD_OK);
			assert_int_equal(jwt_read(&arena, token, NOW, &claims), RUSD_OK);
			assert_int_equal(jwt_make(&arena, text("u"), 1, 1, NOW, &token),
							 RUSD_TOKEN_VERIFY_ONLY);
		}
	}
	arena_destroy(&arena);
}

static void
tokens_of_etcd(void **state)
{
	Arena arena = {0};

	(void) state;
	for (size_t i = 0; i < lengthof(of_etcd); i++)
	{
		uint64_t now_ns = of_etcd[i].seconds * NS_PER_SECOND;
		FILE *file = create("etcd");
		char value[128];
		TokenClaims claims;

		fputs(of_etcd[i].key, file);
		fclose(file);
		snprintf(value, sizeof(value), "jwt,sign-method=%s,%s=%%/etcd", of_etcd[i].method,
				 i == 0 ? "priv-key" : "pub-key");
		assert_int_equal(configure(value), RUSD_OK);
		assert_int_equal(jwt_read(&arena, text(of_etcd[i].token), now_ns, &claims), RUSD_OK);
		assert_string_equal(claims.username, "root");
		assert_int_equal(claims.revision, 3);
		assert_int_equal(claims.credential, 0);
		assert_in_range(claims.expires, of_etcd[i].seconds + 590, of_etcd[i].seconds + 600);
	}
	arena_destroy(&arena);
}

/* [auth-5] */
static void
damaged(void **state)
{
	Arena arena = {0};

	(void) state;
	for (size_t i = 0; i < lengthof(methods); i++)
	{
		TokenClaims claims;
		Bytes token;
		uint8_t copy[2048];

		use_method(i, "");
		assert_int_equal(jwt_make(&arena, text("root"), 1, 1, NOW, &token), RUSD_OK);
		assert_true(token.length < sizeof(copy));
		for (size_t length = 0; length < token.length; length++)
		{
			assert_int_equal(jwt_read(&arena, (Bytes){token.data, length}, NOW, &claims),
							 RUSD_INVALID_AUTH_TOKEN);
			/*
			 * Changes the last letter.  Its lowest bits may have no meaning, but the highest one
			 * always has.
			 */
			memcpy(copy, token.data, token.length);
			copy[length] = copy[length] == 'A' ? 'g' : 'A';
			if (copy[length] == 'A' && token.data[length] < 'Q' && token.data[length] >= 'A')
				copy[length] = 'g';
			assert_int_equal(jwt_read(&arena, (Bytes){copy, token.length}, NOW, &claims),
							 RUSD_INVALID_AUTH_TOKEN);
		}
		memcpy(copy, token.data, token.length);
		copy[token.length] = '.';
		assert_int_equal(jwt_read(&arena, (Bytes){copy, token.length + 1}, NOW, &claims),
						 RUSD_INVALID_AUTH_TOKEN);
		/* Any other method refuses the token, even with the same key. */
		for (size_t other = 0; other < lengthof(methods); other++)
		{
			if (other == i)
				continue;
			use_method(other, "");
			assert_int_equal(jwt_read(&arena, token, NOW, &claims), RUSD_INVALID_AUTH_TOKEN);
		}
		arena_reset(&arena);
	}
	arena_destroy(&arena);
}

/* Base64url of {"alg":"none"} and {"username":"root","revision":9}. */
static void
unsigned_tokens(void **state)
{
	Arena arena = {0};
	TokenClaims claims;

	(void) state;
	for (size_t i = 0; i < lengthof(methods); i++)
	{
		use_method(i, "");
		assert_int_equal(
			jwt_read(&arena,
					 text("eyJhbGciOiJub25lIn0.eyJ1c2VybmFtZSI6InJvb3QiLCJyZXZpc2lvbiI6OX0."), NOW,
					 &claims),
			RUSD_INVALID_AUTH_TOKEN);
	}
	arena_destroy(&arena);
}

static void
keys_of_people(void **state)
{
	(void) state;
	assert_int_equal(configure("jwt,sign-method=RS256,priv-key=%/rsa.old,pub-key=%/rsa.pub"),
					 RUSD_OK);
	assert_int_equal(configure("jwt,pub-key=%/p256.pub,priv-key=%/p256.old,sign-method=ES256"),
					 RUSD_OK);
	assert_int_equal(configure("jwt,sign-method=HS256,priv-key=%/secret"), RUSD_OK);
	assert_int_equal(configure(""), RUSD_OK);
	assert_int_equal(tokens_kind(), TOKENS_NONE);
	assert_int_equal(configure("simple"), RUSD_OK);
	assert_int_equal(tokens_kind(), TOKENS_SIMPLE);
}

static void
refused_values(void **state)
{
	static const char *const values[] = {
		"jwt",
		"jwt,sign-method=none,priv-key=%/rsa",
		"jwt,sign-method=rs256,priv-key=%/rsa",
		"jwt,sign-method=RS256",
		"jwt,sign-method=RS256,priv-key=%/nowhere",
		"jwt,sign-method=RS256,priv-key=%/empty",
		"jwt,sign-method=RS256,priv-key=%/rsa.pub",
		"jwt,sign-method=RS256,pub-key=%/rsa",
		"jwt,sign-method=RS256,priv-key=%/rsa,pub-key=%/other.pub",
		"jwt,sign-method=RS256,priv-key=%/p256",
		"jwt,sign-method=RS512,priv-key=%/short",
		"jwt,sign-method=ES256,priv-key=%/p384",
		"jwt,sign-method=EdDSA,priv-key=%/rsa",
		"jwt,sign-method=HS256,pub-key=%/secret",
		"jwt,sign-method=HS256,priv-key=%/empty",
		"jwt,sign-method=HS256,priv-key=%/secret,ttl=5",
		"jwt,sign-method=HS256,priv-key=%/secret,priv-key=%/rsa",
		"jwt,sign-method",
		"simple,",
		"jwtx",
		"complicated",
	};

	(void) state;
	for (size_t i = 0; i < lengthof(values); i++)
		assert_int_equal(configure(values[i]), RUSD_INVALID);
	/* etcd ignores these options, so only --strict-security refuses them. */
	for (int strict = 1; strict >= 0; strict--)
	{
		Status expected = strict ? RUSD_INVALID : RUSD_OK;

		config.strict_security = strict;
		assert_int_equal(configure("jwt,sign-method=HS256,priv-key=%/secret,tll=1m"), expected);
		assert_int_equal(configure("simple,ttl=1m"), expected);
		assert_int_equal(config_ignores_protection(), !strict);
	}
}

static void
simple_tokens(void **state)
{
	static const char *const bad[] = {"",
									  ".",
									  "abcdefghijklmnop",
									  "abcdefghijklmnop.",
									  "abcdefghijklmno.1",
									  "abcdefghijklmnopq.1",
									  "abcdefghijklmno1.1",
									  "abcdefghijklmnop.01",
									  "abcdefghijklmnop.0",
									  "abcdefghijklmnop.1x",
									  "abcdefghijklmnop.-1",
									  "abcdefghijklmnop.18446744073709551616",
									  "abcdefghijklmnop.1.1"};
	char letters[TOKEN_LETTERS + 1], others[TOKEN_LETTERS + 1], token[SIMPLE_TOKEN_BYTES];
	uint64_t index = 0;

	(void) state;
	assert_int_equal(token_letters(letters), RUSD_OK);
	assert_int_equal(token_letters(others), RUSD_OK);
	assert_string_not_equal(letters, others);
	snprintf(token, sizeof(token), "%s.%" PRIu64, letters, UINT64_MAX);
	assert_true(token_parse(text(token), &index));
	assert_int_equal(index, UINT64_MAX);
	for (size_t i = 0; i < lengthof(bad); i++)
		assert_false(token_parse(text(bad[i]), &index));
}

static void
digests(void **state)
{
	/* echo -n abcdefghijklmnop | sha256sum */
	__attribute__((nonstring)) static const uint8_t right[TOKEN_DIGEST_BYTES] =
		"\xf3\x9d\xac\x6c\xba\xba\x53\x5e\x2c\x20\x7c\xd0\xcd\x8f\x15\x49"
		"\x74\x22\x3c\x84\x8f\x72\x7f\x98\xb3\x56\x4c\xea\x56\x9b\x41\xcf";
	uint8_t digest[TOKEN_DIGEST_BYTES];

	(void) state;
	token_digest("abcdefghijklmnop", digest);
	assert_memory_equal(digest, right, sizeof(right));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_method),    cmocka_unit_test(tokens_of_etcd),
		cmocka_unit_test(damaged),        cmocka_unit_test(unsigned_tokens),
		cmocka_unit_test(keys_of_people), cmocka_unit_test(refused_values),
		cmocka_unit_test(simple_tokens),  cmocka_unit_test(digests),
	};

	config.auth_token = "simple";
	config.bcrypt_cost = 10;
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
