/*
 * test_cert_files.c
 *	  Certificates and keys as people save them: taken, or refused with the cause. And pairs of both
 *	  that can shake hands, or cannot.
 *
 * test/unit/network/test_cert_files.c
 */
#include "rusd.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/pem.h>

#include "../../../src/backend/network/tls/tls_int.h"
#include "../fixtures/cmocka_all.h"

#include "../fixtures/certs_fixture.h"

#define TEXT_SIZE 16384

static const CertSpec specs[] = {
	{"ca", .extensions = "basicConstraints=CA:TRUE\n"},
	{"ec", .issuer = "ca"},
	{"rsa", .issuer = "ca", .key = "RSA:2048"},
	{"rsa-1024", .issuer = "ca", .key = "RSA:1024"},
	{"rsa-1016", .issuer = "ca", .key = "RSA:1016"},
	{"sha1", .issuer = "ca", .digest = "SHA1"},
	{"ed25519", .issuer = "ca", .key = "ED25519"},
	{"ed448", .issuer = "ca", .key = "ED448"},
	{"p224", .issuer = "ca", .key = "P-224"},
	{"encipher", .issuer = "ca", .extensions = "keyUsage=keyEncipherment\n"},
};

static Certs certs;
static char directory[] = "/tmp/rusd-cert-files.XXXXXX";
static char cert_path[64], key_path[64];
static char message[512];

/* ---- texts ---- */

static char *texts[512];
static size_t text_count;

/* Until the end of all tests. */
static char *
room(void)
{
	assert_true(text_count < lengthof(texts));
	texts[text_count] = malloc(TEXT_SIZE);
	assert_non_null(texts[text_count]);
	return texts[text_count++];
}

static char *
text_of(BIO *bio)
{
	char *text = room();
	int length = BIO_read(bio, text, TEXT_SIZE - 1);

	assert_true(length > 0);
	text[length] = '\0';
	BIO_free(bio);
	return text;
}

static char *
cert_text(const char *name)
{
	BIO *bio = BIO_new(BIO_s_mem());

	assert_int_equal(PEM_write_bio_X509(bio, certs_get(&certs, name)), 1);
	return text_of(bio);
}

static char *
key_text(const char *name, const EVP_CIPHER *cipher)
{
	BIO *bio = BIO_new(BIO_s_mem());

	assert_int_equal(
		PEM_write_bio_PKCS8PrivateKey(bio, certs_key(&certs, name), cipher, "word", 4, NULL, NULL),
		1);
	return text_of(bio);
}

/* PKCS #1 or SEC 1, by the kind of the key. */
static char *
old_key_text(const char *name, const EVP_CIPHER *cipher)
{
	BIO *bio = BIO_new(BIO_s_mem());

	assert_int_equal(PEM_write_bio_PrivateKey_traditional(bio, certs_key(&certs, name), cipher,
														  (const uint8_t *) "word", 4, NULL, NULL),
					 1);
	return text_of(bio);
}

static char *
join(const char *a, const char *b)
{
	char *text = room();

	assert_true(snprintf(text, TEXT_SIZE, "%s%s", a, b) < TEXT_SIZE);
	return text;
}

/* Every one of them. */
static char *
replace(const char *text, const char *from, const char *to)
{
	char *result = room();
	size_t used = 0;

	for (const char *found; (found = strstr(text, from)) != NULL; text = found + strlen(from))
		used += (size_t) snprintf(result + used, TEXT_SIZE - used, "%.*s%s", (int) (found - text),
								  text, to);
	assert_true(used + strlen(text) < TEXT_SIZE);
	memcpy(result + used, text, strlen(text) + 1);
	return result;
}

static char *
without_end(const char *text, size_t bytes)
{
	char *result = join(text, "");

	result[strlen(result) - bytes] = '\0';
	return result;
}

/* ---- files ---- */

static void
save(const char *path, const void *data, size_t length)
{
	FILE *file = fopen(path, "w");

	assert_non_null(file);
	assert_int_equal(fwrite(data, 1, length, file), length);
	assert_int_equal(fclose(file), 0);
}

/* How many there are; 0: refused, and message says why. */
static int
count_loaded(Status (*load)(const char *, STACK_OF(X509) **, char *, size_t), const void *data,
			 size_t length)
{
	STACK_OF(X509) * found;
	int count;

	save(cert_path, data, length);
	*message = '\0';
	if (load(cert_path, &found, message, sizeof(message)) != RUSD_OK)
		return 0;
	count = sk_X509_num(found);
	sk_X509_pop_free(found, X509_free);
	return count;
}

static int
certificates_in(const void *data, size_t length)
{
	return count_loaded(tls_load_certificates, data, length);
}

static int
cas_in(const char *text)
{
	return count_loaded(tls_load_cas, text, strlen(text));
}

static void
has_certificates(const char *text, int count)
{
	if (certificates_in(text, strlen(text)) != count || *message != '\0' || cas_in(text) != count ||
		*message != '\0')
		fail_msg("not %d certificates (%s):\n%s", count, message, text);
}

/* The cause follows the name of the file. */
static void
is_refused(const char *path, const char *why)
{
	assert_memory_equal(message, path, strlen(path));
	assert_string_equal(message + strlen(path), why);
}

static void
has_no_certificate(const char *text, const char *why)
{
	assert_int_equal(certificates_in(text, strlen(text)), 0);
	is_refused(cert_path, why);
}

static bool
loads_key(Status (*load)(const char *, EVP_PKEY **, char *, size_t), const void *data,
		  size_t length, const char *owner)
{
	EVP_PKEY *key;
	bool same;

	save(key_path, data, length);
	*message = '\0';
	if (load(key_path, &key, message, sizeof(message)) != RUSD_OK)
		return false;
	same = EVP_PKEY_eq(key, certs_key(&certs, owner)) == 1;
	EVP_PKEY_free(key);
	return same;
}

static bool
is_key(const void *data, size_t length, const char *owner)
{
	return loads_key(tls_load_pair_key, data, length, owner) &&
		   loads_key(tls_load_key, data, length, owner);
}

static void
has_key(const char *text, const char *owner)
{
	if (!is_key(text, strlen(text), owner))
		fail_msg("not the key of %s (%s):\n%s", owner, message, text);
}

static void
has_no_key(const char *text, const char *why)
{
	assert_false(is_key(text, strlen(text), "ec"));
	is_refused(key_path, why);
}

/* ---- tests ---- */

#define CORRUPT "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
#define TRUNCATED ": the block is truncated: it has no END line"
#define TRUSTED                                                                                    \
	": the TRUSTED CERTIFICATE format is specific to OpenSSL; convert it with openssl x509"

static void
certificates_are_found_in_any_text(void **state)
{
	const char *one = cert_text("ec"), *two = cert_text("ca"), *key = key_text("ec", NULL);

	(void) state;
	has_certificates(one, 1);
	has_certificates(join(one, two), 2);
	has_certificates(join(key, join(one, two)), 2);
	has_certificates(join(join(one, key), two), 2);
	has_certificates(join(join("Subject: CN = ec\n\n", one), join("and its authority:\n", two)), 2);
	has_certificates(replace(join(one, two), "\n", "\r\n"), 2);
	has_certificates(replace(join(one, two), "\n", " \t\n"), 2);
	has_certificates(join("\xef\xbb\xbf", join(one, two)), 2);
	has_certificates(without_end(join(one, two), 1), 2);
	has_certificates(replace(one, "CERTIFICATE", "X509 CERTIFICATE"), 1);
	has_certificates(replace(join(one, two), "\n", "\n\n"), 2);
	has_certificates(replace(join(one, two), "\n", "\r\r\n"), 2);
	has_certificates(replace(join(one, two), "\nM", "\n\t M "), 2);
	has_certificates(replace(join("\n", join(one, two)), "\n", "\n    "), 2);
	has_certificates(replace(join(one, two), "-----BEGIN", "\xef\xbb\xbf-----BEGIN"), 2);
	has_certificates(replace(one, "BEGIN CERTIFICATE-----\n", "BEGIN CERTIFICATE-----\na: b\n"), 1);
	has_certificates(join("0 s:CN = ec\n", one), 1);
	has_certificates(join(one, replace(join("\n", two), "\n", "\n# ")), 1);
	has_certificates(join("-----BEGIN OTHER-----\nAAAA\n-----END OTHER-----\n", one), 1);
	/* all that is between the first and the last line on one */
	has_certificates(replace(replace(replace(one, "\n", ""), "BEGIN CERTIFICATE-----",
									 "BEGIN CERTIFICATE-----\n"),
							 "-----END", "\n-----END"),
					 1);
}

static void
what_is_no_certificate_is_told(void **state)
{
	const char *one = cert_text("ec"), *two = cert_text("ca");
	static uint8_t wide[2 * TEXT_SIZE] = {0xff, 0xfe};

	(void) state;
	has_no_certificate("", ": file is empty");
	has_no_certificate("nonsense\n", ": no CERTIFICATE found");
	has_no_certificate(key_text("ec", NULL), ": no CERTIFICATE found");
	has_no_certificate(join(without_end(one, 1), two),
					   ": line 1: missing line break between END and BEGIN");
	has_no_certificate(without_end(one, 40), ": line 1" TRUNCATED);
	has_no_certificate(join("\n" CORRUPT, one), ": line 2: a certificate is corrupt");
	has_no_certificate(replace(one, "\n", " "),
					   ": line 1: BEGIN and END are on one line: restore the line breaks");
	has_no_certificate(join("ca: ", one), ": line 1: other text precedes BEGIN");
	has_no_certificate(replace(one, "\nM", "\n?"), ": line 1: the block is not valid base64");
	has_no_certificate(replace(one, "END CERT", "END "),
					   ": line 1: the block's END line does not match its BEGIN line");
	has_no_certificate(replace(two, "CERTIFICATE", "TRUSTED CERTIFICATE"), ": line 1" TRUSTED);
	for (size_t i = 0; i < strlen(one); i++)
		wide[2 + 2 * i] = (uint8_t) one[i];
	assert_int_equal(certificates_in(wide, 2 + 2 * strlen(one)), 0);
	is_refused(cert_path, ": file is encoded in UTF-16: save it as UTF-8");
	assert_int_equal(certificates_in(wide + 2, 2 * strlen(one)), 0);
	is_refused(cert_path, ": file is encoded in UTF-16: save it as UTF-8");
}

static char *
block_text(const char *label, const uint8_t *bytes, int length)
{
	BIO *bio = BIO_new(BIO_s_mem());

	assert_true(PEM_write_bio(bio, label, "", bytes, length) > 0);
	return text_of(bio);
}

/* [tls-7] */
static void
malformed_blocks_are_skipped_and_reported(void **state)
{
	const char *one = cert_text("ec"), *two = cert_text("ca");
	const char *chain = join(one, CORRUPT);
	STACK_OF(X509_CRL) * lists;

	(void) state;
	assert_int_equal(cas_in(join(without_end(two, 40), join("\n", one))), 1);
	is_refused(cert_path, ": line 1" TRUNCATED);
	assert_int_equal(cas_in(join(one, without_end(two, 40))), 1);
	assert_non_null(strstr(message, TRUNCATED));
	assert_int_equal(cas_in(join(replace(CORRUPT, "AAAA", ""), one)), 1);
	is_refused(cert_path, ": line 1: the block is empty");
	/* etcd does not trust this CA */
	assert_int_equal(cas_in(join(replace(two, "-----BEGIN", " -----BEGIN"), one)), 1);
	is_refused(cert_path, ": line 1: the BEGIN line is indented");
	assert_int_equal(certificates_in(chain, strlen(chain)), 1);
	assert_non_null(strstr(message, "a certificate is corrupt"));
	assert_int_equal(cas_in(chain), 0);

	save(cert_path, one, strlen(one) - 40);
	*message = '\0';
	assert_int_equal(tls_load_crls(cert_path, &lists, message, sizeof(message)), RUSD_INVALID);
	is_refused(cert_path, ": line 1" TRUNCATED);
}

static void
labels_count_as_in_etcd(void **state)
{
	const char *two = cert_text("ca"), *key = replace(key_text("ec", NULL), "PRIVATE KEY", "JWT");
	X509 *marked = X509_dup(certs_get(&certs, "ca"));
	uint8_t *bytes = NULL;
	const char *text;
	int length;

	(void) state;
	assert_int_equal(cas_in(join(two, replace(two, "CERTIFICATE", "CA"))), 2);
	assert_int_equal(X509_add1_reject_object(marked, OBJ_nid2obj(NID_client_auth)), 1);
	length = i2d_X509_AUX(marked, &bytes);
	assert_int_equal(cas_in(join(block_text("TRUSTED CERTIFICATE", bytes, length), two)), 0);
	is_refused(cert_path, ": line 1" TRUSTED);
	X509_free(marked);
	OPENSSL_free(bytes);

	text = join(key, key_text("rsa", NULL));
	assert_true(loads_key(tls_load_key, text, strlen(text), "ec"));
	assert_true(loads_key(tls_load_pair_key, text, strlen(text), "rsa"));
	bytes = NULL;
	length = i2d_PUBKEY(certs_key(&certs, "rsa"), &bytes);
	text = block_text("RSA PUBLIC KEY", bytes, length);
	assert_true(loads_key(tls_load_public_key, text, strlen(text), "rsa"));
	OPENSSL_free(bytes);
}

/* RFC 5958, section 2 */
static void
pkcs8_may_include_the_public_key(void **state)
{
	uint8_t der[83] = {0x30, 81,   0x02, 1,  1,    0x30, 5,           0x06, 3, 0x2b,
					   0x65, 0x70, 0x04, 34, 0x04, 32,   [48] = 0x81, 33,   0};
	size_t length = 32;

	(void) state;
	assert_true(EVP_PKEY_get_raw_private_key(certs_key(&certs, "ed25519"), der + 16, &length));
	assert_true(EVP_PKEY_get_raw_public_key(certs_key(&certs, "ed25519"), der + 51, &length));
	has_key(block_text("PRIVATE KEY", der, sizeof(der)), "ed25519");
}

/* [tls-6] */
static void
a_reload_does_not_wait_for_a_pipe(void **state)
{
	STACK_OF(X509) * found;
	const char *path = join(directory, "/pipe");

	(void) state;
	assert_int_equal(mkfifo(path, 0600), 0);
	*message = '\0';
	assert_int_equal(tls_load_cas(path, &found, message, sizeof(message)), RUSD_IO);
	is_refused(path, ": not a regular file: pipes are read only at startup");
	assert_int_equal(unlink(path), 0);
}

static void
keys_are_found_in_any_form(void **state)
{
	const char *curve = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n"
						"-----END EC PARAMETERS-----\n";

	(void) state;
	has_key(key_text("ec", NULL), "ec");
	has_key(key_text("rsa", NULL), "rsa");
	has_key(key_text("ed25519", NULL), "ed25519");
	has_key(old_key_text("ec", NULL), "ec");
	has_key(old_key_text("rsa", NULL), "rsa");
	has_key(join(curve, old_key_text("ec", NULL)), "ec");
	has_key(join(cert_text("ec"), key_text("ec", NULL)), "ec");
	has_key(join(key_text("ec", NULL), key_text("rsa", NULL)), "ec");
	has_key(replace(key_text("ec", NULL), "\n", "\r\n"), "ec");
	has_key(join("\xef\xbb\xbf", key_text("ec", NULL)), "ec");
	/* labels of another form */
	has_key(replace(old_key_text("rsa", NULL), "RSA PRIVATE", "PRIVATE"), "rsa");
	has_key(replace(key_text("rsa", NULL), "PRIVATE", "RSA PRIVATE"), "rsa");
}

static void
what_is_no_key_is_told(void **state)
{
	const char *encrypted = ": line 1: the key is encrypted; decrypt it with openssl pkey";

	(void) state;
	has_no_key(cert_text("ec"), ": no PRIVATE KEY found");
	has_no_key(key_text("ec", EVP_aes_128_cbc()), encrypted);
	has_no_key(old_key_text("ec", EVP_aes_128_cbc()), encrypted);
	has_no_key("-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n",
			   ": line 1: the key is corrupt or of an unknown type");
}

static void
binary_files_have_one_thing(void **state)
{
	uint8_t *bytes = NULL;
	int length = i2d_X509(certs_get(&certs, "ec"), &bytes);

	(void) state;
	assert_int_equal(certificates_in(bytes, (size_t) length), 1);
	assert_int_equal(certificates_in(bytes, (size_t) length / 2), 0);
	is_refused(cert_path, ": a certificate is corrupt");
	assert_false(is_key(bytes, (size_t) length, "ec"));
	is_refused(key_path, ": the key is corrupt or of an unknown type");
	OPENSSL_free(bytes);
	bytes = NULL;
	length = i2d_PrivateKey(certs_key(&certs, "rsa"), &bytes);
	assert_true(is_key(bytes, (size_t) length, "rsa"));
	OPENSSL_free(bytes);
}

/* ---- pairs ---- */

static bool
works(const char *cert, const char *key, const char *ciphers, const char *newest)
{
	TlsOptions options = {.listens = true,
						  .cert_file = cert_path,
						  .key_file = key_path,
						  .ca_file = "",
						  .crl_file = "",
						  .allowed_cn = "",
						  .allowed_hostname = "",
						  .cipher_suites = ciphers,
						  .min_version = "",
						  .max_version = newest};
	TlsContext *context;
	Status status;

	save(cert_path, cert, strlen(cert));
	save(key_path, key, strlen(key));
	status = tls_context_create(&options, &context, message, sizeof(message));
	tls_context_destroy(context);
	return status == RUSD_OK;
}

static bool
pair_works(const char *name, const char *ciphers, const char *newest)
{
	return works(cert_text(name), key_text(name, NULL), ciphers, newest);
}

static void
a_pair_that_can_shake_hands_is_taken(void **state)
{
	(void) state;
	assert_true(pair_works("ec", "", ""));
	assert_true(pair_works("ec", "", "TLS1.2"));
	assert_true(pair_works("rsa", "", "TLS1.2"));
	assert_true(pair_works("ed25519", "", "TLS1.2"));
	assert_true(pair_works("encipher", "", ""));
	/* what the library would not take by itself, and etcd does */
	assert_true(pair_works("rsa-1024", "", ""));
	assert_true(pair_works("rsa-1024", "", "TLS1.2"));
	assert_true(pair_works("sha1", "", ""));
	assert_true(works(join(cert_text("ec"), cert_text("sha1")), key_text("ec", NULL), "", ""));
}

/* [tls-3] */
static void
a_pair_that_cannot_is_refused(void **state)
{
	(void) state;
	assert_false(pair_works("rsa-1016", "", ""));
	assert_non_null(strstr(message, "unsupported key type"));
	assert_false(pair_works("ed448", "", ""));
	assert_non_null(strstr(message, "unsupported key type"));
	assert_false(pair_works("p224", "", ""));
	assert_non_null(strstr(message, "unsupported key type"));
	assert_false(pair_works("encipher", "", "TLS1.2"));
	is_refused(cert_path, ": unusable for a TLS handshake: no shared cipher");
	assert_false(works(cert_text("ec"), key_text("rsa", NULL), "", ""));
	is_refused(key_path, join(": key does not match the certificate in ", cert_path));
	assert_false(works(join(cert_text("ca"), cert_text("ec")), key_text("ec", NULL), "", ""));
	assert_non_null(strstr(message, "it matches a later one, which must come first"));
}

#define FOR_RSA "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
#define FOR_EC "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
#define MISSING "TLS_RSA_WITH_RC4_128_SHA,TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA"

static void
ciphers_are_of_the_pair(void **state)
{
	char missing[512];

	(void) state;
	assert_true(pair_works("ec", FOR_EC, "TLS1.2"));
	assert_false(pair_works("rsa", FOR_EC, "TLS1.2"));
	is_refused(cert_path, ": unusable for a TLS handshake: no shared cipher");
	assert_true(pair_works("rsa", FOR_EC, ""));
	/* those that OpenSSL lacks are passed over, unless there are no others */
	assert_true(pair_works("rsa", MISSING "," FOR_RSA, "TLS1.2"));
	assert_false(pair_works("rsa", MISSING, ""));
	assert_string_equal(message, "none of the cipher suites " MISSING " is available");
	tls_missing_ciphers(FOR_EC "," MISSING "," FOR_RSA, missing, sizeof(missing));
	assert_string_equal(missing, MISSING);
	tls_missing_ciphers(FOR_EC, missing, sizeof(missing));
	assert_string_equal(missing, "");
	assert_true(pair_works("rsa", "TLS_AES_128_GCM_SHA256", ""));
	assert_false(pair_works("rsa", "TLS_AES_128_GCM_SHA256", "TLS1.2"));
	assert_false(pair_works("rsa", FOR_RSA ",TLS_X", ""));
	assert_string_equal(message, "unexpected TLS cipher suite \"TLS_X\"");
}

static int
set_up(void **state)
{
	(void) state;
	tls_set_up_memory();
	certs_make(&certs, specs, lengthof(specs));
	assert_non_null(mkdtemp(directory));
	snprintf(cert_path, sizeof(cert_path), "%s/cert.pem", directory);
	snprintf(key_path, sizeof(key_path), "%s/key.pem", directory);
	return 0;
}

static int
tear_down(void **state)
{
	(void) state;
	certs_free(&certs);
	while (text_count > 0)
		free(texts[--text_count]);
	unlink(cert_path);
	unlink(key_path);
	return rmdir(directory);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(certificates_are_found_in_any_text),
		cmocka_unit_test(what_is_no_certificate_is_told),
		cmocka_unit_test(malformed_blocks_are_skipped_and_reported),
		cmocka_unit_test(labels_count_as_in_etcd),
		cmocka_unit_test(pkcs8_may_include_the_public_key),
		cmocka_unit_test(a_reload_does_not_wait_for_a_pipe),
		cmocka_unit_test(keys_are_found_in_any_form),
		cmocka_unit_test(what_is_no_key_is_told),
		cmocka_unit_test(binary_files_have_one_thing),
		cmocka_unit_test(a_pair_that_can_shake_hands_is_taken),
		cmocka_unit_test(a_pair_that_cannot_is_refused),
		cmocka_unit_test(ciphers_are_of_the_pair),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
