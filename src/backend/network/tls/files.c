/*
 * files.c
 *	  Reads certificates, keys and revocation lists from files in PEM or DER.
 *
 * For postmaster, peer processes and tools.  The bytes of a file are erased before they are freed,
 * because the file may contain a key.
 *
 * src/backend/network/tls/files.c
 */
#include "rusd.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/pem.h>

#include "tls_int.h"

#define FILE_MAX_BYTES (64 * 1024 * 1024)
#define DER_BEGINS 0x30 /* the first byte of a file in DER: an ASN.1 sequence */

typedef struct File
{
	const char *path;
	uint8_t *bytes;
	size_t length;
} File;

typedef struct Found
{
	int blocks; /* number of PEM blocks in the file, of any kind */
	bool any;   /* at least one block was of the wanted kind */
	STACK_OF(X509) * certificates;
	EVP_PKEY *key;
	STACK_OF(X509_CRL) * lists;
} Found;

/* Takes an object from a PEM block of the wanted kind.  Returns NULL, or why the file is bad. */
typedef const char *(*TakeBlock)(Found *found, const char *label, const char *header,
								 const uint8_t *bytes, long length);

static bool
tls_files_fill(int file, uint8_t *bytes, size_t length)
{
	for (size_t done = 0; done < length;)
	{
		ssize_t got = read(file, bytes + done, length - done);

		if (got <= 0)
			return false; /* the file has become shorter, because somebody is writing it */
		done += (size_t) got;
	}
	return true;
}

static void
forget_file(File *file)
{
	if (file->bytes != NULL)
		OPENSSL_cleanse(file->bytes, file->length);
	free(file->bytes);
}

static Status
tls_files_read_file(File *file, char *message, size_t size)
{
	struct stat state;
	/* Without O_NONBLOCK, open() would stop the node if the path is a pipe. */
	int from = open(file->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	Status status = RUSD_IO;

	if (from < 0 || fstat(from, &state) != 0)
		snprintf(message, size, "%s: %s", file->path, strerror(errno));
	else if (!S_ISREG(state.st_mode) || state.st_size > FILE_MAX_BYTES)
		snprintf(message, size, "%s: not a file of at most %d bytes", file->path, FILE_MAX_BYTES);
	else
	{
		file->length = (size_t) state.st_size;
		file->bytes = malloc(file->length + 1);
		if (file->bytes != NULL && tls_files_fill(from, file->bytes, file->length))
			status = RUSD_OK;
		else
			snprintf(message, size, "%s: could not be read", file->path);
	}
	if (from >= 0)
		close(from);
	return status;
}

const char *
tls_library_error(void)
{
	unsigned long error = ERR_get_error();
	const char *reason = ERR_reason_error_string(error);

	ERR_clear_error();
	return reason == NULL ? "unknown error" : reason;
}

static bool
contains(const File *file, const char *text)
{
	return memmem(file->bytes, file->length, text, strlen(text)) != NULL;
}

/*
 * Call this if the file has no object of the wanted kind.  Returns what is wrong with the file, or
 * NULL if it only contains other objects.
 */
static const char *
what_is_wrong(const File *file, const Found *found)
{
	const uint8_t *bytes = file->bytes;

	if (file->length < 2)
		return "file is empty";
	if (bytes[0] >= 0xfe || bytes[0] == 0 || bytes[1] == 0)
		return "file is encoded in UTF-16: save it as UTF-8";
	if (found->blocks == 0 && contains(file, "-----BEGIN "))
		return "no line begins with -----BEGIN";
	return NULL;
}

/*
 * Returns true if OpenSSL has stopped only because no further PEM block follows.  In that case,
 * also removes this error from OpenSSL's error queue.
 */
static bool
is_end_of_pem(void)
{
	unsigned long error = ERR_peek_last_error();

	if (error != 0 &&
		(ERR_GET_LIB(error) != ERR_LIB_PEM || ERR_GET_REASON(error) != PEM_R_NO_START_LINE))
		return false;
	ERR_clear_error();
	return true;
}

static const char *
tls_files_take_blocks(const File *file, TakeBlock take, Found *found)
{
	BIO *bio = BIO_new_mem_buf(file->bytes, (int) file->length);
	char *label, *header;
	uint8_t *bytes;
	long length;
	const char *why = bio == NULL ? "no memory" : NULL;

	ERR_clear_error();
	while (why == NULL && PEM_read_bio(bio, &label, &header, &bytes, &length) == 1)
	{
		found->blocks++;
		why = take(found, label, header, bytes, length);
		OPENSSL_free(label);
		OPENSSL_free(header);
		OPENSSL_clear_free(bytes, (size_t) length);
	}
	BIO_free(bio);
	if (why == NULL && !is_end_of_pem())
		why = contains(file, "----------BEGIN") ? "missing line break between END and BEGIN"
												: "a PEM block is corrupt or truncated";
	ERR_clear_error();
	return why;
}

/*
 * `label` is the PEM label of the objects that are wanted.  A file in DER contains one object of
 * this kind.
 */
static Status
tls_files_load(const char *path, const char *label, TakeBlock take, Found *found, char *message,
			   size_t size)
{
	File file = {.path = path};
	Status status = tls_files_read_file(&file, message, size);
	const char *why = NULL;

	if (status == RUSD_OK)
	{
		if (file.length > 0 && file.bytes[0] == DER_BEGINS)
			why = take(found, label, "", file.bytes, (long) file.length);
		else
			why = tls_files_take_blocks(&file, take, found);
		if (why == NULL && !found->any)
			why = what_is_wrong(&file, found);
		if (why != NULL || !found->any)
		{
			snprintf(message, size, why != NULL ? "%s: %s" : "%s: no %s found", path,
					 why != NULL ? why : label);
			status = RUSD_INVALID;
		}
	}
	ERR_clear_error();
	forget_file(&file);
	return status;
}

static const char *
take_certificate(Found *found, const char *label, const char *header, const uint8_t *bytes,
				 long length)
{
	X509 *certificate;

	(void) header;
	if (strcmp(label, PEM_STRING_X509_TRUSTED) == 0)
		return "the TRUSTED CERTIFICATE format is specific to OpenSSL; convert it with openssl "
			   "x509";
	if (strcmp(label, PEM_STRING_X509) != 0 && strcmp(label, PEM_STRING_X509_OLD) != 0)
		return NULL;
	certificate = d2i_X509(NULL, &bytes, length);
	if (certificate == NULL || sk_X509_push(found->certificates, certificate) == 0)
	{
		X509_free(certificate);
		return "a certificate is corrupt";
	}
	found->any = true;
	return NULL;
}

Status
tls_load_certificates(const char *path, STACK_OF(X509) * *result, char *message, size_t size)
{
	Found found = {.certificates = sk_X509_new_null()};
	Status status = tls_files_load(path, PEM_STRING_X509, take_certificate, &found, message, size);

	if (status == RUSD_OK)
		*result = found.certificates;
	else
		sk_X509_pop_free(found.certificates, X509_free);
	return status;
}

/*
 * Takes the first key.  d2i_AutoPrivateKey() recognises the form of the key, so the label does not
 * matter.
 */
static const char *
tls_files_take_key(Found *found, const char *label, const char *header, const uint8_t *bytes,
				   long length)
{
	const char *end = strstr(label, "PRIVATE KEY");

	if (found->any || end == NULL || strcmp(end, "PRIVATE KEY") != 0)
		return NULL;
	if (strstr(header, "ENCRYPTED") != NULL || strcmp(label, PEM_STRING_PKCS8) == 0)
		return "the key is encrypted; decrypt it with openssl pkey";
	found->key = d2i_AutoPrivateKey(NULL, &bytes, length);
	found->any = true;
	return found->key == NULL ? "the key is corrupt or of an unknown type" : NULL;
}

Status
tls_load_key(const char *path, EVP_PKEY **result, char *message, size_t size)
{
	Found found = {.any = false};
	bool before;
	Status status;

	tls_set_up_memory();
	before = tls_erase_freed(true);
	status = tls_files_load(path, PEM_STRING_PKCS8INF, tls_files_take_key, &found, message, size);
	if (status != RUSD_OK)
		EVP_PKEY_free(found.key);
	(void) tls_erase_freed(before);
	*result = status == RUSD_OK ? found.key : NULL;
	return status;
}

/* Takes the first public key, alone or in a certificate. */
static const char *
take_public_key(Found *found, const char *label, const char *header, const uint8_t *bytes,
				long length)
{
	(void) header;
	if (found->any)
		return NULL;
	if (strcmp(label, PEM_STRING_PUBLIC) == 0)
		found->key = d2i_PUBKEY(NULL, &bytes, length);
	else if (strcmp(label, PEM_STRING_RSA_PUBLIC) == 0)
		found->key = d2i_PublicKey(EVP_PKEY_RSA, NULL, &bytes, length);
	else if (strcmp(label, PEM_STRING_X509) == 0)
	{
		X509 *certificate = d2i_X509(NULL, &bytes, length);

		found->key = certificate == NULL ? NULL : X509_get_pubkey(certificate);
		X509_free(certificate);
	}
	else
		return NULL;
	found->any = true;
	return found->key == NULL ? "the public key is corrupt or of an unknown type" : NULL;
}

Status
tls_load_public_key(const char *path, EVP_PKEY **result, char *message, size_t size)
{
	Found found = {.any = false};
	Status status = tls_files_load(path, PEM_STRING_PUBLIC, take_public_key, &found, message, size);

	if (status != RUSD_OK)
		EVP_PKEY_free(found.key);
	*result = status == RUSD_OK ? found.key : NULL;
	return status;
}

Status
tls_load_secret(const char *path, EVP_PKEY **result, char *message, size_t size)
{
	File file = {.path = path};
	Status status;

	tls_set_up_memory();
	*result = NULL;
	status = tls_files_read_file(&file, message, size);
	if (status == RUSD_OK && file.length == 0)
	{
		snprintf(message, size, "%s: file is empty", path);
		status = RUSD_INVALID;
	}
	if (status == RUSD_OK)
	{
		*result = EVP_PKEY_new_raw_private_key(EVP_PKEY_HMAC, NULL, file.bytes, file.length);
		status = *result == NULL ? RUSD_NO_MEMORY : RUSD_OK;
	}
	forget_file(&file);
	return status;
}

static const char *
take_list(Found *found, const char *label, const char *header, const uint8_t *bytes, long length)
{
	X509_CRL *list;

	(void) header;
	if (strcmp(label, PEM_STRING_X509_CRL) != 0)
		return NULL;
	list = d2i_X509_CRL(NULL, &bytes, length);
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
	Found found = {.lists = sk_X509_CRL_new_null()};
	Status status = tls_files_load(path, PEM_STRING_X509_CRL, take_list, &found, message, size);

	if (status == RUSD_OK)
	{
		ASN1_INTEGER *any = ASN1_INTEGER_new();
		X509_REVOKED *entry;

		/*
		 * OpenSSL sorts a list when it is searched for the first time.  Search each list once, so
		 * that the processes that are forked later need not sort it.
		 */
		for (int i = 0; any != NULL && i < sk_X509_CRL_num(found.lists); i++)
			(void) X509_CRL_get0_by_serial(sk_X509_CRL_value(found.lists, i), &entry, any);
		ASN1_INTEGER_free(any);
		*result = found.lists;
	}
	else
		sk_X509_CRL_pop_free(found.lists, X509_CRL_free);
	return status;
}

/* Returns the file with all authorities where Debian's folder of them is missing, or NULL. */
static const char *
find_authorities(void)
{
	static const char *const known[] = {
		"/etc/ssl/certs/ca-certificates.crt", /* Alpine, distroless */
		"/etc/pki/tls/certs/ca-bundle.crt",   /* Fedora and its relatives */
		"/etc/ssl/ca-bundle.pem",             /* openSUSE */
	};

	if (getenv(X509_get_default_cert_file_env()) != NULL ||
		getenv(X509_get_default_cert_dir_env()) != NULL ||
		access(X509_get_default_cert_dir(), F_OK) == 0)
		return NULL;
	for (size_t i = 0; i < lengthof(known); i++)
		if (access(known[i], R_OK) == 0)
			return known[i];
	return NULL;
}

/* Loads the files that "openssl rehash" has linked.  Like OpenSSL, skips unreadable ones. */
static void
load_ca_directory(X509_STORE *store, const char *name, int length)
{
	char path[PATH_MAX];
	DIR *directory;

	snprintf(path, sizeof(path), "%.*s", length, name);
	if ((directory = opendir(path)) == NULL)
		return;
	for (const struct dirent *entry; (entry = readdir(directory)) != NULL;)
	{
		snprintf(path, sizeof(path), "%.*s/%s", length, name, entry->d_name);
		if (fnmatch("????????.[0-9]*", entry->d_name, 0) == 0)
			(void) X509_STORE_load_file(store, path);
	}
	closedir(directory);
}

bool
tls_load_system_cas(X509_STORE *store, bool eager)
{
	const char *bundle = find_authorities();
	const char *file = getenv(X509_get_default_cert_file_env());
	const char *directories = getenv(X509_get_default_cert_dir_env());

	if (bundle != NULL && X509_STORE_load_file(store, bundle) != 1)
		return false;
	if (!eager)
		return X509_STORE_set_default_paths(store) == 1;
	(void) X509_STORE_load_file(store, file != NULL ? file : X509_get_default_cert_file());
	if (directories == NULL)
		directories = X509_get_default_cert_dir();
	while (*directories != '\0')
	{
		size_t length = strcspn(directories, ":");

		load_ca_directory(store, directories, (int) length);
		directories += length + (directories[length] == ':');
	}
	ERR_clear_error();
	return true;
}
