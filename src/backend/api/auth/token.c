/*
 * token.c
 *	  Tokens: simple ones, JWTs, and what --auth-token says of both.
 *
 * src/backend/api/auth/token.c
 */
#include "rusd.h"

#include <jansson.h>
#include <openssl/crypto.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rsa.h>
#include <openssl/sha.h>
#include <sys/random.h>

#include "api/auth/token.h"
#include "auth_int.h"
#include "base/utils/base64.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/reason.h"
#include "base/utils/units.h"
#include "network/tls/contexts.h"

/* ==== simple tokens ==== */

/*
 * For backends.  ipc/tokens.h has the digests of valid tokens and knows whose they are.
 */

#define NS_PER_SECOND UINT64_C(1000000000)
#define TTL_DEFAULT 300
#define LETTERS 52

StaticAssert(TOKEN_DIGEST_BYTES == SHA256_DIGEST_LENGTH, "digest of a token");

uint64_t
token_ttl_ns(void)
{
	uint64_t seconds = config.auth_token_ttl > 0 ? (uint64_t) config.auth_token_ttl : TTL_DEFAULT;

	return Min(seconds, UINT64_MAX / 4 / NS_PER_SECOND) * NS_PER_SECOND;
}

Status
token_letters(char letters[TOKEN_LETTERS + 1])
{
	uint8_t random[4 * TOKEN_LETTERS];
	int count = 0;

	while (count < TOKEN_LETTERS)
	{
		if (getrandom(random, sizeof(random), 0) != (ssize_t) sizeof(random))
			return RUSD_IO;
		/*
		 * Skips random bytes from 208 to 255.  256 is not a multiple of 52, so these bytes would
		 * make some letters more likely than others.
		 */
		for (size_t i = 0; i < sizeof(random) && count < TOKEN_LETTERS; i++)
		{
			uint8_t letter = random[i] % LETTERS;

			if (random[i] < 256 / LETTERS * LETTERS)
				letters[count++] = (char) (letter < 26 ? 'a' + letter : 'A' + letter - 26);
		}
	}
	explicit_bzero(random, sizeof(random));
	letters[TOKEN_LETTERS] = '\0';
	return RUSD_OK;
}

void
token_digest(const char letters[TOKEN_LETTERS], uint8_t digest[TOKEN_DIGEST_BYTES])
{
	(void) SHA256((const uint8_t *) letters, TOKEN_LETTERS, digest);
}

/* A leading zero is refused, so that each token can be written in one way only. */
static bool
read_index(Bytes text, uint64_t *index)
{
	*index = 0;
	if (text.length == 0 || text.data[0] == '0')
		return false;
	for (size_t i = 0; i < text.length; i++)
	{
		uint8_t digit = (uint8_t) (text.data[i] - '0');

		if (digit > 9 || ckd_mul(index, *index, 10) || ckd_add(index, *index, digit))
			return false;
	}
	return true;
}

bool
token_parse(Bytes text, uint64_t *index)
{
	if (text.length <= TOKEN_LETTERS || text.data[TOKEN_LETTERS] != '.')
		return false;
	for (int i = 0; i < TOKEN_LETTERS; i++)
	{
		if ((text.data[i] < 'a' || text.data[i] > 'z') &&
			(text.data[i] < 'A' || text.data[i] > 'Z'))
			return false;
	}
	return read_index((Bytes){text.data + TOKEN_LETTERS + 1, text.length - TOKEN_LETTERS - 1},
					  index);
}

/* ==== signatures of JWTs ==== */

/*
 * For backends, and for the postmaster when it tries the keys.
 */

#define NUMBER_MAX 66 /* bytes of a number on the curve P-521 */

typedef enum Family
{
	FAMILY_HMAC,
	FAMILY_RSA, /* with the padding of PKCS#1 v1.5 */
	FAMILY_PSS,
	FAMILY_ECDSA,
	FAMILY_ED25519
} Family;

struct SignMethod
{
	const char *name;
	Family family;
	const EVP_MD *(*digest)(void); /* NULL if the method needs none */
	const char *curve;             /* OpenSSL's name of the curve, or NULL */
	size_t number;                 /* for ECDSA: bytes of each of the two numbers */
	const char *wants;             /* the kind of key that the method needs, in words */
};

#define WANTS_RSA "an RSA key"

static const SignMethod methods[] = {
	{"HS256", FAMILY_HMAC, EVP_sha256, NULL, 0, "a secret"},
	{"HS384", FAMILY_HMAC, EVP_sha384, NULL, 0, "a secret"},
	{"HS512", FAMILY_HMAC, EVP_sha512, NULL, 0, "a secret"},
	{"RS256", FAMILY_RSA, EVP_sha256, NULL, 0, WANTS_RSA},
	{"RS384", FAMILY_RSA, EVP_sha384, NULL, 0, WANTS_RSA},
	{"RS512", FAMILY_RSA, EVP_sha512, NULL, 0, WANTS_RSA},
	{"PS256", FAMILY_PSS, EVP_sha256, NULL, 0, WANTS_RSA},
	{"PS384", FAMILY_PSS, EVP_sha384, NULL, 0, WANTS_RSA},
	{"PS512", FAMILY_PSS, EVP_sha512, NULL, 0, WANTS_RSA},
	{"ES256", FAMILY_ECDSA, EVP_sha256, "prime256v1", 32, "an EC key on P-256"},
	{"ES384", FAMILY_ECDSA, EVP_sha384, "secp384r1", 48, "an EC key on P-384"},
	{"ES512", FAMILY_ECDSA, EVP_sha512, "secp521r1", NUMBER_MAX, "an EC key on P-521"},
	{"EdDSA", FAMILY_ED25519, NULL, NULL, 0, "an Ed25519 key"},
};

static const SignMethod *
sign_method_find(const char *name)
{
	for (size_t i = 0; i < lengthof(methods); i++)
	{
		if (strcmp(methods[i].name, name) == 0)
			return &methods[i];
	}
	return NULL;
}

/* Returns NULL if the key fits, otherwise the kind of key that the method needs. */
static const char *
sign_method_wants(const SignMethod *method, const EVP_PKEY *key)
{
	static const int kinds[] = {[FAMILY_HMAC] = EVP_PKEY_HMAC,
								[FAMILY_RSA] = EVP_PKEY_RSA,
								[FAMILY_PSS] = EVP_PKEY_RSA,
								[FAMILY_ECDSA] = EVP_PKEY_EC,
								[FAMILY_ED25519] = EVP_PKEY_ED25519};
	char curve[64] = "";

	if (EVP_PKEY_get_base_id(key) != kinds[method->family])
		return method->wants;
	if (method->curve != NULL && (EVP_PKEY_get_group_name(key, curve, sizeof(curve), NULL) != 1 ||
								  strcmp(curve, method->curve) != 0))
		return method->wants;
	return NULL;
}

static bool
set_padding(const SignMethod *method, EVP_PKEY_CTX *context, int salt)
{
	return method->family != FAMILY_PSS ||
		   (EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_PSS_PADDING) == 1 &&
			EVP_PKEY_CTX_set_rsa_pss_saltlen(context, salt) == 1);
}

static const EVP_MD *
digest_of(const SignMethod *method)
{
	return method->digest == NULL ? NULL : method->digest();
}

/* ---- ECDSA: a JWT has two numbers in a row, OpenSSL an ASN.1 sequence ---- */

static size_t
numbers_from_sequence(const SignMethod *method, uint8_t *signature, size_t length)
{
	const uint8_t *from = signature;
	ECDSA_SIG *numbers = d2i_ECDSA_SIG(NULL, &from, (long) length);
	int size = (int) method->number;
	bool good = numbers != NULL &&
				BN_bn2binpad(ECDSA_SIG_get0_r(numbers), signature, size) == size &&
				BN_bn2binpad(ECDSA_SIG_get0_s(numbers), signature + size, size) == size;

	ECDSA_SIG_free(numbers);
	return good ? 2 * method->number : 0;
}

/*
 * Converts the two numbers of a JWT's signature to the ASN.1 sequence that OpenSSL reads.  Returns
 * 0 if the signature is not valid.
 */
static size_t
sequence_from_numbers(const SignMethod *method, Bytes signature, uint8_t sequence[SIGNATURE_MAX])
{
	int size = (int) method->number, length = 0;
	ECDSA_SIG *numbers = signature.length == 2 * method->number ? ECDSA_SIG_new() : NULL;
	BIGNUM *r = numbers == NULL ? NULL : BN_bin2bn(signature.data, size, NULL);
	BIGNUM *s = r == NULL ? NULL : BN_bin2bn(signature.data + size, size, NULL);

	if (s != NULL && ECDSA_SIG_set0(numbers, r, s) == 1)
		length = i2d_ECDSA_SIG(numbers, &sequence);
	else
	{
		BN_free(r);
		BN_free(s);
	}
	ECDSA_SIG_free(numbers);
	return length > 0 ? (size_t) length : 0;
}

/* ---- any method ---- */

size_t
signature_make(const SignMethod *method, EVP_PKEY *key, Bytes message,
			   uint8_t signature[SIGNATURE_MAX])
{
	EVP_MD_CTX *digest = EVP_MD_CTX_new();
	EVP_PKEY_CTX *context;
	size_t length = SIGNATURE_MAX;

	if (digest == NULL || EVP_DigestSignInit(digest, &context, digest_of(method), NULL, key) != 1 ||
		!set_padding(method, context, RSA_PSS_SALTLEN_DIGEST) ||
		EVP_DigestSign(digest, signature, &length, message.data, message.length) != 1)
		length = 0;
	else if (method->family == FAMILY_ECDSA)
		length = numbers_from_sequence(method, signature, length);
	EVP_MD_CTX_free(digest);
	ERR_clear_error();
	return length;
}

static bool
signature_holds(const SignMethod *method, EVP_PKEY *key, Bytes message, Bytes signature)
{
	uint8_t sequence[SIGNATURE_MAX];
	EVP_MD_CTX *digest;
	EVP_PKEY_CTX *context;
	bool holds;

	if (method->family == FAMILY_HMAC)
	{
		uint8_t right[SIGNATURE_MAX];
		size_t length = signature_make(method, key, message, right);

		return length > 0 && length == signature.length &&
			   CRYPTO_memcmp(right, signature.data, length) == 0;
	}
	if (method->family == FAMILY_ECDSA)
		signature = (Bytes){sequence, sequence_from_numbers(method, signature, sequence)};
	digest = EVP_MD_CTX_new();
	holds = digest != NULL && signature.length > 0 &&
			EVP_DigestVerifyInit(digest, &context, digest_of(method), NULL, key) == 1 &&
			set_padding(method, context, RSA_PSS_SALTLEN_AUTO) &&
			EVP_DigestVerify(digest, signature.data, signature.length, message.data,
							 message.length) == 1;
	EVP_MD_CTX_free(digest);
	ERR_clear_error();
	return holds;
}

/* ==== --auth-token ==== */

/*
 * Runs in the postmaster, before the first fork.  Processes that are not backends erase the key
 * (launch.c).
 */

#define TTL_DEFAULT_NS (INT64_C(300) * 1000 * 1000 * 1000)
#define MESSAGE_SIZE 512

/*
 * The options in --auth-token.  For example, "jwt,sign-method=RS256" has the option "sign-method".
 * An option that is not given is NULL.
 */
typedef struct Options
{
	const char *sign_method;
	const char *public_key;
	const char *private_key;
	const char *ttl;
} Options;

static TokenKeys keys;

const TokenKeys *
token_keys(void)
{
	return &keys;
}

void
tokens_forget_key(void)
{
	EVP_PKEY_free(keys.key);
	keys = (TokenKeys){.key = NULL};
}

TokenKind
tokens_kind(void)
{
	if (*config.auth_token == '\0')
		return TOKENS_NONE;
	return strncmp(config.auth_token, "jwt", 3) == 0 ? TOKENS_JWT : TOKENS_SIMPLE;
}

#define refuse(message, ...) false_because(message, MESSAGE_SIZE, __VA_ARGS__)

static const char **
configure_place_of(Options *options, const char *name)
{
	const struct
	{
		const char *name;
		const char **value;
	} known[] = {{"sign-method", &options->sign_method},
				 {"pub-key", &options->public_key},
				 {"priv-key", &options->private_key},
				 {"ttl", &options->ttl}};

	for (size_t i = 0; i < lengthof(known); i++)
	{
		if (strcmp(known[i].name, name) == 0)
			return known[i].value;
	}
	return NULL;
}

/*
 * Cuts a list "name=value,..." into pieces in place.  Like etcd, the server checks the options even
 * for simple tokens, which do not use them.
 */
static bool
configure_read_options(char *list, Options *options, char message[MESSAGE_SIZE])
{
	char *name;

	while ((name = strsep(&list, ",")) != NULL)
	{
		char *value = strchr(name, '=');
		const char **place;

		if (value == NULL || strchr(value + 1, '=') != NULL)
			return refuse(message, "\"%s\" is not of the form name=value", name);
		*value++ = '\0';
		place = configure_place_of(options, name);
		if (place == NULL)
		{
			(void) refuse(
				message,
				"--auth-token option %s is unknown: use sign-method, priv-key, pub-key or ttl",
				name);
			if (!config_report_ignored(message))
				return false;
			*message = '\0';
			continue;
		}
		if (*place != NULL)
			return refuse(message, "%s is given twice", name);
		*place = value;
	}
	return true;
}

static bool
token_is_given(const char *option)
{
	return option != NULL && *option != '\0';
}

/* If both keys are given, they must belong together, and only the private one is kept. */
static bool
load_pair(const Options *options, char message[MESSAGE_SIZE])
{
	EVP_PKEY *public_key = NULL;
	bool good = true;

	if (token_is_given(options->private_key))
		good = tls_load_key(options->private_key, &keys.key, message, MESSAGE_SIZE) == RUSD_OK;
	keys.can_sign = keys.key != NULL;
	if (good && token_is_given(options->public_key))
		good =
			tls_load_public_key(options->public_key, &public_key, message, MESSAGE_SIZE) == RUSD_OK;
	if (good && keys.key != NULL && public_key != NULL && EVP_PKEY_eq(keys.key, public_key) != 1)
		good = refuse(message, "%s is not the public key of %s", options->public_key,
					  options->private_key);
	if (good && *message != '\0')
		log_warn("skipped a malformed PEM block", LOG_TEXT("for", "--auth-token"),
				 LOG_TEXT("error", message));
	if (keys.key == NULL)
		keys.key = public_key;
	else
		EVP_PKEY_free(public_key);
	return good;
}

static bool
load_keys(const Options *options, char message[MESSAGE_SIZE])
{
	const char *path =
		token_is_given(options->private_key) ? options->private_key : options->public_key;
	const char *wanted;

	/* The same secret key makes and checks signatures. */
	if (keys.method->family == FAMILY_HMAC)
	{
		if (!token_is_given(options->private_key))
			return refuse(message, "%s needs a file with the secret: priv-key=FILE",
						  options->sign_method);
		keys.can_sign = true;
		tls_check_secret_file(path);
		return tls_load_secret(path, &keys.key, message, MESSAGE_SIZE) == RUSD_OK;
	}
	if (!token_is_given(path))
		return refuse(message, "%s needs a key: priv-key=FILE, or pub-key=FILE to verify only",
					  options->sign_method);
	if (!load_pair(options, message))
		return false;
	wanted = sign_method_wants(keys.method, keys.key);
	return wanted == NULL || refuse(message, "%s: %s wants %s", path, options->sign_method, wanted);
}

/* Signs a few bytes.  This finds, for example, a key that is too short for its method. */
static bool
try_keys(const Options *options, char message[MESSAGE_SIZE])
{
	static const Bytes probe = {(const uint8_t *) "rusd", 4};
	uint8_t signature[SIGNATURE_MAX];
	size_t length;

	if (!keys.can_sign)
		return true;
	length = signature_make(keys.method, keys.key, probe, signature);
	if (length > 0 && signature_holds(keys.method, keys.key, probe, (Bytes){signature, length}))
		return true;
	return refuse(message, "%s: this key cannot sign with %s", options->private_key,
				  options->sign_method);
}

static bool
set_up_jwt(const Options *options, char message[MESSAGE_SIZE])
{
	/* The first JSON object would open /dev/urandom, which a backend's sandbox denies. */
	json_object_seed(0);
	keys.ttl_ns = TTL_DEFAULT_NS;
	if (token_is_given(options->ttl) && !duration_parse(options->ttl, &keys.ttl_ns))
		return refuse(message, "ttl=%s is not a duration such as 10m or 1h30m", options->ttl);
	if (keys.ttl_ns <= 0)
		log_warn("--auth-token ttl is not positive: all tokens expire immediately");
	if (!token_is_given(options->sign_method))
		return refuse(message, "sign-method is missing");
	keys.method = sign_method_find(options->sign_method);
	if (keys.method == NULL)
		return refuse(message,
					  "sign-method=%s is unknown: use EdDSA, or HS, RS, PS or ES followed by 256, "
					  "384 or 512",
					  options->sign_method);
	return load_keys(options, message) && try_keys(options, message);
}

Status
tokens_configure(void)
{
	char message[MESSAGE_SIZE] = "";
	char *text = strdup(config.auth_token), *list = text;
	const char *kind = text == NULL ? "" : strsep(&list, ",");
	Options options = {.ttl = NULL};
	bool good = text != NULL && configure_read_options(list, &options, message);

	password_announce_cost();
	if (good && strcmp(kind, "jwt") == 0)
		good = set_up_jwt(&options, message);
	else if (good && strcmp(kind, "simple") != 0 && *kind != '\0')
		good =
			refuse(message,
				   "unknown token type \"%s\": use simple, jwt, or an empty value for none", kind);
	else if (good && list != NULL)
	{
		(void) refuse(message, "only jwt has options: simple tokens use --auth-token-ttl");
		good = config_report_ignored(message);
	}
	if (!good)
	{
		tokens_forget_key();
		log_error("invalid --auth-token", LOG_TEXT("reason", message));
	}
	free(text);
	return good ? RUSD_OK : RUSD_INVALID;
}

/* ==== JWTs ==== */

/*
 * For backends.  Nothing in a token is trusted, or even decoded, before its signature was checked.
 * The only exception is the name of its method, which must be that of --auth-token.
 */

#define TOKEN_BYTES_MAX (16 * 1024)
#define CREDENTIAL_CLAIM "rusd.credential"
/* JSON numbers are exact up to this. */
#define CREDENTIAL_BITS 53

uint64_t
token_credential(Bytes hash)
{
	uint8_t digest[SHA256_DIGEST_LENGTH];
	uint64_t credential = 0;

	(void) SHA256(hash.data, hash.length, digest);
	for (size_t i = 0; i < sizeof(credential); i++)
		credential = credential << 8 | digest[i];
	return credential >> (64 - CREDENTIAL_BITS) | 1;
}

/* ---- base64url (RFC 4648), without padding ---- */

static size_t
encoded_bytes(size_t length)
{
	return (4 * length + 2) / 3;
}

/* `to` needs room for the padding, although that is not counted. */
static size_t
encode(const void *data, size_t length, char *to)
{
	(void) base64_encode(data, length, to);
	length = encoded_bytes(length);
	for (size_t i = 0; i < length; i++)
		to[i] = (char) (to[i] == '+' ? '-' : to[i] == '/' ? '_' : to[i]);
	return length;
}

static bool
decode(Arena *arena, Bytes text, Bytes *data)
{
	uint8_t *to = arena_alloc(arena, text.length + 1);
	Base64Decoder state = {0};
	int byte;

	if (to == NULL || text.length % 4 == 1)
		return false;
	*data = (Bytes){to, 0};
	for (size_t i = 0; i < text.length; i++)
		if ((byte = base64_decode(&state, text.data[i])) >= 0)
			to[data->length++] = (uint8_t) byte;
	return state.digits == text.length && !state.has_standard;
}

/* ---- making ---- */

/* Appends the object in base64url, and frees it. */
static bool
append_object(char *token, size_t room, size_t *length, json_t *object)
{
	char *text = json_dumps(object, JSON_COMPACT | JSON_SORT_KEYS);
	bool fits = text != NULL && *length + encoded_bytes(strlen(text)) + 4 <= room;

	if (fits)
		*length += encode(text, strlen(text), token + *length);
	free(text);
	json_decref(object);
	return fits;
}

static json_t *
claims_of(Bytes username, uint64_t revision, uint64_t credential, uint64_t now_wall_ns)
{
	int64_t expires =
		(int64_t) (now_wall_ns / NS_PER_SECOND) + keys.ttl_ns / (int64_t) NS_PER_SECOND;

	return json_pack("{s:s%, s:I, s:I, s:I}", "username", username.data, username.length,
					 "revision", (json_int_t) revision, CREDENTIAL_CLAIM, (json_int_t) credential,
					 "exp", (json_int_t) expires);
}

Status
jwt_make(Arena *arena, Bytes username, uint64_t revision, uint64_t credential, uint64_t now_wall_ns,
		 Bytes *token)
{
	/*
	 * One byte of the name may become a JSON escape of 6 bytes, and 6 bytes become 8 characters in
	 * base64.
	 */
	size_t room = 8 * username.length + 512 + 2 * SIGNATURE_MAX, length = 0, signed_length;
	char *text = arena_alloc(arena, room);
	uint8_t signature[SIGNATURE_MAX];

	if (!keys.can_sign)
		return RUSD_TOKEN_VERIFY_ONLY;
	if (text == NULL)
		return RUSD_MEMORY_EXCEEDED;
	if (!append_object(text, room, &length,
					   json_pack("{s:s, s:s}", "alg", keys.method->name, "typ", "JWT")))
		return RUSD_NO_MEMORY;
	text[length++] = '.';
	if (!append_object(text, room, &length, claims_of(username, revision, credential, now_wall_ns)))
		return RUSD_INVALID;
	signed_length =
		signature_make(keys.method, keys.key, (Bytes){(uint8_t *) text, length}, signature);
	if (signed_length == 0)
		return RUSD_INVALID;
	text[length++] = '.';
	length += encode(signature, signed_length, text + length);
	*token = (Bytes){(uint8_t *) text, length};
	return RUSD_OK;
}

/* ---- reading ---- */

/* Moves the text before the next dot from `rest` to `part`, and drops the dot. */
static bool
cut(Bytes *rest, Bytes *part)
{
	const uint8_t *dot = memchr(rest->data, '.', rest->length);

	if (dot == NULL)
		return false;
	*part = (Bytes){rest->data, (size_t) (dot - rest->data)};
	*rest = (Bytes){dot + 1, rest->length - part->length - 1};
	return true;
}

/*
 * Decodes a JSON object.  Returns NULL if the text is not an object.  All its numbers become
 * floating-point, as in etcd.
 */
static json_t *
read_object(Arena *arena, Bytes part)
{
	Bytes text;
	json_error_t error;
	json_t *object;

	if (!decode(arena, part, &text))
		return NULL;
	object = json_loadb((const char *) text.data, text.length,
						JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, &error);
	if (json_is_object(object))
		return object;
	json_decref(object);
	return NULL;
}

static bool
has_method(Arena *arena, Bytes part, const SignMethod *method)
{
	json_t *header = read_object(arena, part);
	const char *name = json_string_value(json_object_get(header, "alg"));
	bool same = name != NULL && strcmp(name, method->name) == 0;

	json_decref(header);
	return same;
}

/*
 * Reads a time from the claims.  Sets *seconds to 0 if it is missing.  Returns false if it is not a
 * number.
 */
static bool
read_time(const json_t *claims, const char *name, double *seconds)
{
	const json_t *value = json_object_get(claims, name);

	*seconds = json_real_value(value);
	return value == NULL || json_is_real(value);
}

static bool
read_claims(Arena *arena, const json_t *from, double now, TokenClaims *claims)
{
	const json_t *username = json_object_get(from, "username");
	const json_t *revision = json_object_get(from, "revision");
	double credential = json_real_value(json_object_get(from, CREDENTIAL_CLAIM));
	double expires, begins;

	if (!json_is_string(username) || !json_is_real(revision) || !read_time(from, "exp", &expires) ||
		!read_time(from, "nbf", &begins))
		return false;
	if ((expires != 0 && now >= expires) || now < begins)
		return false;
	if (!(json_real_value(revision) >= 0 && json_real_value(revision) < 0x1p63) ||
		!(credential >= 0 && credential < 0x1p63))
		return false;
	claims->username_length = json_string_length(username);
	claims->username = arena_alloc(arena, claims->username_length + 1);
	if (claims->username == NULL)
		return false;
	memcpy(claims->username, json_string_value(username), claims->username_length + 1);
	claims->revision = (uint64_t) json_real_value(revision);
	claims->credential = (uint64_t) credential;
	claims->expires = expires == 0 || expires >= 0x1p62 ? INT64_MAX : (int64_t) expires;
	return true;
}

Status
jwt_read(Arena *arena, Bytes token, uint64_t now_wall_ns, TokenClaims *claims)
{
	Bytes rest = token, header, payload, message, signature;
	uint64_t now_s = now_wall_ns / NS_PER_SECOND;
	json_t *object;
	bool good;

	if (token.length > TOKEN_BYTES_MAX || !cut(&rest, &header) || !cut(&rest, &payload) ||
		!has_method(arena, header, keys.method) || !decode(arena, rest, &signature))
		return RUSD_INVALID_AUTH_TOKEN;
	message = (Bytes){token.data, header.length + 1 + payload.length};
	if (!signature_holds(keys.method, keys.key, message, signature))
		return RUSD_INVALID_AUTH_TOKEN;
	object = read_object(arena, payload);
	good = object != NULL && read_claims(arena, object, (double) now_s, claims);
	json_decref(object);
	return good ? RUSD_OK : RUSD_INVALID_AUTH_TOKEN;
}
