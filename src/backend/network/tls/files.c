/*
 * files.c
 *	  Reads certificates, keys and revocation lists from files in PEM or DER.
 *
 * For postmaster, peer processes and tools.  Each kind of file has a function that selects the same
 * blocks as the Go function that etcd uses for it [tls-7].
 *
 * src/backend/network/tls/files.c
 */
#include "rusd.h"

#include <dirent.h>
#include <fnmatch.h>
#include <limits.h>
#include <unistd.h>

#include <openssl/pem.h>

#include "base/utils/match.h"
#include "tls_int.h"

#define DER_SEQUENCE 0x30
#define PKCS8_REQUIRED_FIELDS 3
#define TRUSTED_FORMAT                                                                             \
	"the TRUSTED CERTIFICATE format is specific to OpenSSL; convert it with openssl x509"

typedef struct Problem
{
	const char *why; /* NULL: there is none */
	int line;        /* 0: it concerns the whole file */
} Problem;

typedef struct Found
{
	int blocks;      /* well-formed blocks so far, of any kind */
	bool any;        /* at least one of them was taken */
	Problem skipped; /* the first block that was skipped as malformed */
	STACK_OF(X509) * certificates;
	EVP_PKEY *key;
	STACK_OF(X509_CRL) * lists;
} Found;

typedef struct FileKind
{
	const char *label; /* of the wanted blocks, and of the object in a DER file */
	/* Takes or ignores a well-formed block.  Returns why the file is unusable, or NULL. */
	const char *(*take)(Found *found, const PemBlock *block);
	bool needs_all_blocks; /* a malformed block is an error, and an indented one counts */
	bool may_wait;         /* read only at startup, so a pipe may block */
} FileKind;

/* ==== files and their blocks ==== */

/* Is the label `words`, alone or after other words? */
static bool
label_ends_with(const PemBlock *block, const char *words)
{
	size_t length = strlen(words), before = block->label.length - length;

	return block->label.length >= length &&
		   memcmp(block->label.data + before, words, length) == 0 &&
		   (before == 0 || block->label.data[before - 1] == ' ');
}

static void
skip_block(Found *found, const PemBlock *block, const char *why)
{
	if (found->skipped.why == NULL)
		found->skipped = (Problem){why, block->line};
}

/* A text may also start with the byte of a SEQUENCE, "0", but not with a long-form length after it. */
static bool
is_der(const TlsFile *file)
{
	return file->length >= 2 && file->bytes[0] == DER_SEQUENCE &&
		   ((file->bytes[1] & 0xf8) == 0x80 ||
			memmem(file->bytes, file->length, "-----BEGIN ", strlen("-----BEGIN ")) == NULL);
}

static Problem
take_blocks(const TlsFile *file, const FileKind *kind, bool allows_indentation, Found *found)
{
	PemReader reader = {.rest = {file->bytes, file->length},
						.buffer = OPENSSL_malloc(file->length + 1),
						.allows_indentation = allows_indentation};
	Problem problem = {reader.buffer == NULL ? "out of memory" : NULL, 0};
	PemBlock block;

	found->blocks = 0;
	found->skipped = (Problem){NULL, 0};
	while (problem.why == NULL && found->key == NULL && pem_next(&reader, &block))
	{
		if (block.error == NULL)
		{
			found->blocks++;
			problem = (Problem){kind->take(found, &block), block.line};
		}
		else if (kind->needs_all_blocks)
			problem = (Problem){block.error, block.line};
		else
			skip_block(found, &block, block.error);
	}
	OPENSSL_clear_free(reader.buffer, file->length);
	return problem;
}

static Problem
take_file(const TlsFile *file, const FileKind *kind, Found *found)
{
	const uint8_t *bytes = file->bytes;
	Problem problem;

	if (file->length == 0)
		return (Problem){"file is empty", 0};
	if (is_der(file))
	{
		PemBlock block = {.label = {(const uint8_t *) kind->label, strlen(kind->label)},
						  .der = {bytes, file->length}};

		return (Problem){kind->take(found, &block), 0};
	}
	/* Go ignores indented blocks, so they count only if there is nothing else. */
	problem = take_blocks(file, kind, kind->needs_all_blocks, found);
	if (problem.why == NULL && !found->any)
		problem = take_blocks(file, kind, true, found);
	if (problem.why != NULL || found->any)
		return problem;
	if (file->length >= 2 && (bytes[0] >= 0xfe || bytes[0] == 0 || bytes[1] == 0))
		return (Problem){"file is encoded in UTF-16: save it as UTF-8", 0};
	return found->skipped;
}

static Status
tls_files_load(const char *path, const FileKind *kind, Found *found, char *message, size_t size)
{
	TlsFile file;
	Problem problem = {tls_file_read(path, kind->may_wait, &file), 0};
	Status status = RUSD_IO;

	if (problem.why == NULL)
	{
		problem = take_file(&file, kind, found);
		status = problem.why == NULL && found->any ? RUSD_OK : RUSD_INVALID;
	}
	if (status == RUSD_OK)
		problem = found->skipped;
	if (problem.why != NULL && problem.line > 0)
		tls_message_add(message, size, "%s: line %d: %s", path, problem.line, problem.why);
	else if (problem.why != NULL)
		tls_message_add(message, size, "%s: %s", path, problem.why);
	else if (status != RUSD_OK)
		tls_message_add(message, size, "%s: no %s found", path, kind->label);
	ERR_clear_error();
	tls_file_free(&file);
	return status;
}

/* ==== certificates ==== */

static bool
has_certificate_label(const PemBlock *block)
{
	return bytes_are(block->label, PEM_STRING_X509) || bytes_are(block->label, PEM_STRING_X509_OLD);
}

/* Takes ownership of the certificate. */
static const char *
add_certificate(Found *found, X509 *certificate)
{
	found->any = true;
	if (sk_X509_push(found->certificates, certificate) > 0)
		return NULL;
	X509_free(certificate);
	return "out of memory";
}

/* Like tls.X509KeyPair(), which looks only at labels and parses only the first certificate. */
static const char *
take_own_certificate(Found *found, const PemBlock *block)
{
	const uint8_t *bytes = block->der.data;
	X509 *certificate;

	if (bytes_are(block->label, PEM_STRING_X509_TRUSTED))
		skip_block(found, block, TRUSTED_FORMAT);
	if (!has_certificate_label(block))
		return NULL;
	if ((certificate = d2i_X509(NULL, &bytes, (long) block->der.length)) != NULL)
		return add_certificate(found, certificate);
	if (!found->any)
		return "a certificate is corrupt";
	skip_block(found, block, "a certificate is corrupt");
	return NULL;
}

/* Like etcd's tlsutil.NewCertPool(), which ignores labels.  Trust settings must not be dropped. */
static const char *
take_ca(Found *found, const PemBlock *block)
{
	const uint8_t *bytes = block->der.data;
	X509 *certificate = d2i_X509(NULL, &bytes, (long) block->der.length);

	if (certificate != NULL &&
		(has_certificate_label(block) || bytes == block->der.data + block->der.length))
		return add_certificate(found, certificate);
	X509_free(certificate);
	if (bytes_are(block->label, PEM_STRING_X509_TRUSTED))
		return TRUSTED_FORMAT;
	return has_certificate_label(block) ? "a certificate is corrupt" : NULL;
}

static Status
load_certificates_of(const char *path, const FileKind *kind, STACK_OF(X509) * *result,
					 char *message, size_t size)
{
	Found found = {.certificates = sk_X509_new_null()};
	Status status = found.certificates == NULL ? RUSD_NO_MEMORY
											   : tls_files_load(path, kind, &found, message, size);

	if (status == RUSD_OK)
		*result = found.certificates;
	else
		sk_X509_pop_free(found.certificates, X509_free);
	return status;
}

Status
tls_load_certificates(const char *path, STACK_OF(X509) * *result, char *message, size_t size)
{
	static const FileKind kind = {.label = PEM_STRING_X509, .take = take_own_certificate};

	return load_certificates_of(path, &kind, result, message, size);
}

Status
tls_load_cas(const char *path, STACK_OF(X509) * *result, char *message, size_t size)
{
	static const FileKind kind = {.label = PEM_STRING_X509, .take = take_ca};

	return load_certificates_of(path, &kind, result, message, size);
}

/* ==== keys ==== */

/*
 * PKCS #8 version 2 (RFC 5958) appends the public key, as Rust's and Java's libraries do for
 * Ed25519.  Go ignores that field, but OpenSSL 3.0 rejects it, so this converts to version 1.
 */
static EVP_PKEY *
parse_pkcs8_v2(Bytes der)
{
	const uint8_t *bytes = der.data;
	ASN1_SEQUENCE_ANY *fields = d2i_ASN1_SEQUENCE_ANY(NULL, &bytes, (long) der.length);
	uint8_t *converted = NULL;
	EVP_PKEY *key = NULL;
	int length = 0;

	if (sk_ASN1_TYPE_num(fields) > PKCS8_REQUIRED_FIELDS &&
		ASN1_TYPE_get(sk_ASN1_TYPE_value(fields, 0)) == V_ASN1_INTEGER &&
		ASN1_TYPE_get(sk_ASN1_TYPE_value(fields, 1)) == V_ASN1_SEQUENCE &&
		ASN1_INTEGER_set(sk_ASN1_TYPE_value(fields, 0)->value.integer, 0) == 1)
	{
		while (sk_ASN1_TYPE_num(fields) > PKCS8_REQUIRED_FIELDS)
			ASN1_TYPE_free(sk_ASN1_TYPE_pop(fields));
		length = i2d_ASN1_SEQUENCE_ANY(fields, &converted);
	}
	bytes = converted;
	if (length > 0)
		key = d2i_AutoPrivateKey(NULL, &bytes, length);
	OPENSSL_free(converted);
	sk_ASN1_TYPE_pop_free(fields, ASN1_TYPE_free);
	return key;
}

/* The content determines the form of the key, whatever the label says. */
static bool
parse_private_key(Found *found, const PemBlock *block)
{
	const uint8_t *bytes = block->der.data;

	found->key = d2i_AutoPrivateKey(NULL, &bytes, (long) block->der.length);
	if (found->key == NULL)
		found->key = parse_pkcs8_v2(block->der);
	found->any = found->key != NULL;
	return found->any;
}

/* Like tls.X509KeyPair(): the first block that is labelled as a private key. */
static const char *
take_pair_key(Found *found, const PemBlock *block)
{
	if (!label_ends_with(block, PEM_STRING_PKCS8INF) || parse_private_key(found, block))
		return NULL;
	if (block->is_encrypted || bytes_are(block->label, PEM_STRING_PKCS8))
		return "the key is encrypted; decrypt it with openssl pkey";
	return "the key is corrupt or of an unknown type";
}

/* etcd's JWT library reads the first block, whatever its label. */
static const char *
take_signing_key(Found *found, const PemBlock *block)
{
	return found->blocks == 1 && parse_private_key(found, block) ? NULL
																 : take_pair_key(found, block);
}

static const char *
take_public_key(Found *found, const PemBlock *block)
{
	bool is_labelled = label_ends_with(block, PEM_STRING_PUBLIC) || has_certificate_label(block);
	const uint8_t *bytes = block->der.data;
	long length = (long) block->der.length;

	if (!is_labelled && found->blocks > 1)
		return NULL;
	found->key = d2i_PUBKEY(NULL, &bytes, length);
	if (found->key == NULL)
	{
		bytes = block->der.data;
		found->key = d2i_PublicKey(EVP_PKEY_RSA, NULL, &bytes, length);
	}
	if (found->key == NULL)
	{
		X509 *certificate;

		bytes = block->der.data;
		certificate = d2i_X509(NULL, &bytes, length);
		found->key = certificate == NULL ? NULL : X509_get_pubkey(certificate);
		X509_free(certificate);
	}
	found->any = found->key != NULL;
	return is_labelled && !found->any ? "the public key is corrupt or of an unknown type" : NULL;
}

static Status
load_key_of(const char *path, const FileKind *kind, EVP_PKEY **result, char *message, size_t size)
{
	Found found = {.any = false};
	bool before = tls_erase_freed(true);
	Status status = tls_files_load(path, kind, &found, message, size);

	(void) tls_erase_freed(before);
	Assert((status == RUSD_OK) == (found.key != NULL));
	*result = found.key;
	return status;
}

Status
tls_load_pair_key(const char *path, EVP_PKEY **result, char *message, size_t size)
{
	static const FileKind kind = {.label = PEM_STRING_PKCS8INF, .take = take_pair_key};

	return load_key_of(path, &kind, result, message, size);
}

Status
tls_load_key(const char *path, EVP_PKEY **result, char *message, size_t size)
{
	static const FileKind kind = {
		.label = PEM_STRING_PKCS8INF, .take = take_signing_key, .may_wait = true};

	return load_key_of(path, &kind, result, message, size);
}

Status
tls_load_public_key(const char *path, EVP_PKEY **result, char *message, size_t size)
{
	static const FileKind kind = {
		.label = PEM_STRING_PUBLIC, .take = take_public_key, .may_wait = true};

	return load_key_of(path, &kind, result, message, size);
}

Status
tls_load_secret(const char *path, EVP_PKEY **result, char *message, size_t size)
{
	TlsFile file;
	const char *why = tls_file_read(path, true, &file);

	*result = NULL;
	if (why == NULL && file.length == 0)
		why = "file is empty";
	if (why == NULL)
		*result = EVP_PKEY_new_raw_private_key(EVP_PKEY_HMAC, NULL, file.bytes, file.length);
	tls_file_free(&file);
	if (*result != NULL)
		return RUSD_OK;
	tls_message_add(message, size, "%s: %s", path, why != NULL ? why : tls_library_error());
	return RUSD_INVALID;
}

/* ==== revocation lists ==== */

static const char *
take_list(Found *found, const PemBlock *block)
{
	const uint8_t *bytes = block->der.data;
	X509_CRL *list;

	if (!bytes_are(block->label, PEM_STRING_X509_CRL))
		return NULL;
	list = d2i_X509_CRL(NULL, &bytes, (long) block->der.length);
	if (list == NULL || sk_X509_CRL_push(found->lists, list) == 0)
	{
		X509_CRL_free(list);
		return "a revocation list is corrupt";
	}
	found->any = true;
	return NULL;
}

Status
tls_load_crls(const char *path, STACK_OF(X509_CRL) * *result, char *message, size_t size)
{
	/* Skipping a list would admit the certificates on it. */
	static const FileKind kind = {
		.label = PEM_STRING_X509_CRL, .take = take_list, .needs_all_blocks = true};
	Found found = {.lists = sk_X509_CRL_new_null()};
	Status status = tls_files_load(path, &kind, &found, message, size);

	if (status == RUSD_OK)
		*result = found.lists;
	else
		sk_X509_CRL_pop_free(found.lists, X509_CRL_free);
	return status;
}

/* ==== the system's CAs, which Go's x509.SystemCertPool() finds ==== */

#define SYSTEM_CA_DIRECTORIES "/etc/ssl/certs:/etc/pki/tls/certs"

/* Systems have each CA in several files, and parsing costs much more than comparing. */
static bool
is_loaded(const Found *found, Bytes der)
{
	uint8_t digest[SHA_DIGEST_LENGTH], known[SHA_DIGEST_LENGTH];

	/* X509_digest() only copies the SHA-1 fingerprint once OpenSSL has cached it. */
	if (EVP_Digest(der.data, der.length, digest, NULL, EVP_sha1(), NULL) != 1)
		return false;
	for (int i = 0; i < sk_X509_num(found->certificates); i++)
		if (X509_digest(sk_X509_value(found->certificates, i), EVP_sha1(), known, NULL) == 1 &&
			memcmp(digest, known, sizeof(digest)) == 0)
			return true;
	return false;
}

static const char *
add_system_ca(Found *found, const PemBlock *block)
{
	const uint8_t *bytes = block->der.data;
	X509 *certificate =
		is_loaded(found, block->der) ? NULL : d2i_X509_AUX(NULL, &bytes, (long) block->der.length);

	if (certificate == NULL)
		return NULL;
	(void) X509_get_extension_flags(certificate); /* caches the fingerprint */
	return add_certificate(found, certificate);
}

static const char *
take_system_ca(Found *found, const PemBlock *block)
{
	return bytes_are(block->label, PEM_STRING_X509) ? add_system_ca(found, block) : NULL;
}

/* For the files that OpenSSL reads too, in which its own labels count. */
static const char *
take_openssl_ca(Found *found, const PemBlock *block)
{
	return has_certificate_label(block) || bytes_are(block->label, PEM_STRING_X509_TRUSTED)
			   ? add_system_ca(found, block)
			   : NULL;
}

/* Like Go, ignores whatever is unreadable or malformed. */
static void
load_system_file(const char *path, bool is_for_openssl, Found *found)
{
	const FileKind kind = {.take = is_for_openssl ? take_openssl_ca : take_system_ca};
	TlsFile file;

	if (tls_file_read(path, false, &file) == NULL)
		(void) take_blocks(&file, &kind, false, found);
	tls_file_free(&file);
}

static void
load_system_directory(const char *name, int length, Found *found)
{
	char path[PATH_MAX];
	DIR *directory;

	snprintf(path, sizeof(path), "%.*s", length, name);
	if ((directory = opendir(path)) == NULL)
		return;
	for (const struct dirent *entry; (entry = readdir(directory)) != NULL;)
	{
		bool is_hashed = fnmatch("????????.[0-9]*", entry->d_name, 0) == 0; /* openssl rehash */

		snprintf(path, sizeof(path), "%.*s/%s", length, name, entry->d_name);
		load_system_file(path, is_hashed, found);
	}
	closedir(directory);
}

static const char *
find_system_bundle(void)
{
	static const char *const known[] = {
		"/etc/ssl/certs/ca-certificates.crt",
		"/etc/pki/tls/certs/ca-bundle.crt",
		"/etc/ssl/ca-bundle.pem",
		"/etc/pki/tls/cacert.pem",
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
		"/etc/ssl/cert.pem",
	};
	const char *named = getenv("SSL_CERT_FILE");

	if (named != NULL && *named != '\0')
		return named;
	for (size_t i = 0; i < lengthof(known); i++)
		if (access(known[i], R_OK) == 0)
			return known[i];
	return X509_get_default_cert_file();
}

STACK_OF(X509) * tls_load_system_cas(void)
{
	Found found = {.certificates = sk_X509_new_null()};
	const char *directories = getenv("SSL_CERT_DIR");

	if (found.certificates == NULL)
		return NULL;
	load_system_file(find_system_bundle(), true, &found);
	if (directories == NULL || *directories == '\0')
		directories = SYSTEM_CA_DIRECTORIES;
	while (*directories != '\0')
	{
		size_t length = strcspn(directories, ":");

		load_system_directory(directories, (int) length, &found);
		directories += length + (directories[length] == ':');
	}
	ERR_clear_error();
	return found.certificates;
}
