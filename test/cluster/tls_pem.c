/*
 * tls_pem.c
 *	  Loads PEM files with rusd's functions, and speaks the protocol of tls_pem.py.
 *
 * test/cluster/tls_pem.c
 */
#include "rusd.h"

#include <limits.h>

#include "../../src/backend/network/tls/tls_int.h"

#define DIGEST_BYTES 8

static char message[1024];

/* Frees `der`. */
static void
print_digest(uint8_t *der, int length)
{
	uint8_t digest[EVP_MAX_MD_SIZE];

	Check(length > 0 && EVP_Digest(der, (size_t) length, digest, NULL, EVP_sha256(), NULL) == 1);
	printf(" ");
	for (int i = 0; i < DIGEST_BYTES; i++)
		printf("%02x", digest[i]);
	OPENSSL_free(der);
}

static void
print_certificates(const STACK_OF(X509) * certificates)
{
	printf("ok");
	for (int i = 0; i < sk_X509_num(certificates); i++)
	{
		uint8_t *der = NULL;
		int length = i2d_X509(sk_X509_value(certificates, i), &der);

		print_digest(der, length);
	}
}

static bool
show_pair(const char *cert_file, const char *key_file)
{
	const TlsOptions options = {.listens = true,
								.cert_file = cert_file,
								.key_file = key_file,
								.ca_file = "",
								.crl_file = "",
								.allowed_cn = "",
								.allowed_hostname = "",
								.cipher_suites = "",
								.min_version = "",
								.max_version = ""};
	TlsContext *context;

	if (tls_context_create(&options, &context, message, sizeof(message)) != RUSD_OK)
		return false;
	Check(X509_add_cert(context->chain, context->certificate,
						X509_ADD_FLAG_UP_REF | X509_ADD_FLAG_PREPEND) == 1);
	print_certificates(context->chain);
	tls_context_destroy(context);
	return true;
}

static bool
show_cas(const char *path)
{
	STACK_OF(X509) * certificates;

	if (tls_load_cas(path, &certificates, message, sizeof(message)) != RUSD_OK)
		return false;
	print_certificates(certificates);
	sk_X509_pop_free(certificates, X509_free);
	return true;
}

static bool
show_key(const char *path, bool is_private)
{
	uint8_t *der = NULL;
	EVP_PKEY *key;
	int length;

	if ((is_private ? tls_load_key : tls_load_public_key)(path, &key, message, sizeof(message)) !=
		RUSD_OK)
		return false;
	printf("ok");
	length = i2d_PUBKEY(key, &der);
	print_digest(der, length);
	EVP_PKEY_free(key);
	return true;
}

int
main(void)
{
	static char line[3 * PATH_MAX];

	while (fgets(line, sizeof(line), stdin) != NULL)
	{
		char *rest = line;
		const char *kind = strsep(&rest, "\t"), *path = strsep(&rest, "\t\n");
		bool ok;

		*message = '\0';
		if (strcmp(kind, "pair") == 0)
			ok = show_pair(path, strsep(&rest, "\n"));
		else if (strcmp(kind, "ca") == 0)
			ok = show_cas(path);
		else
			ok = show_key(path, strcmp(kind, "private") == 0);
		printf("%s%s\n", ok ? "" : "error ", ok ? "" : message);
	}
	return 0;
}
