/*
 * verify.c
 *	  Checks the other side's certificate: its chain, revocation, and whom the options allow.
 *
 * src/backend/network/tls/verify.c
 */
#include "rusd.h"

#include <netdb.h>
#include <strings.h>

#include "base/port/clock.h"
#include "base/port/resolve.h"
#include "tls_int.h"

/*
 * For backends, peer processes and tools, in each handshake.  The rules are etcd's.  A certificate is
 * revoked if its serial number is in a revocation list.  It does not matter who has issued the list,
 * or whether the list has expired.
 */

#define NAME_SIZE 256

/* A walk over the host names of a certificate. */
typedef struct Names
{
	GENERAL_NAMES *all;
	int next;
} Names;

/* The DNS lookups that can tie a certificate to the client's address. */
typedef struct AddressCheck
{
	X509 *certificate;
	GENERAL_NAMES *names;
	const char *address;
	char **hosts; /* to look up */
	size_t host_count;
	char error[RESOLVE_ERROR_BYTES];
} AddressCheck;

static const char *(*expected_hosts)(void);

static bool comes_from_its_address(Stream *stream, X509 *certificate);
static bool tls_verify_refuse(Stream *stream, const X509 *certificate, const char *why);

/*
 * Writes the owner of a certificate to `buffer`, such as "CN=x".  Cuts the text if it does not fit.
 */
static const char *
tls_subject(const X509 *certificate, char *buffer, size_t size)
{
	BIO *bio = BIO_new(BIO_s_mem());
	int length = 0;

	if (bio != NULL &&
		X509_NAME_print_ex(bio, X509_get_subject_name(certificate), 0, XN_FLAG_RFC2253) >= 0)
		length = BIO_read(bio, buffer, (int) size - 1);
	buffer[Max(length, 0)] = '\0';
	BIO_free(bio);
	return buffer;
}

static bool
tls_verify_on_list(const char *list, void *arg, bool (*matches)(void *arg, const char *item))
{
	for (const char *at = list;; at++)
	{
		size_t length = strcspn(at, ",");
		char item[NAME_SIZE];

		if (length > 0 && length < sizeof(item))
		{
			memcpy(item, at, length);
			item[length] = '\0';
			if (matches(arg, item))
				return true;
		}
		at += length;
		if (*at == '\0')
			return false;
	}
}

static bool
has_common_name(void *certificate, const char *name)
{
	char text[NAME_SIZE];

	return tls_common_name(certificate, text, sizeof(text)) && strcmp(text, name) == 0;
}

static bool
has_host_name(void *certificate, const char *name)
{
	return tls_names_host(certificate, name);
}

static bool
is_allowed(Stream *stream, X509 *certificate)
{
	const TlsContext *context = stream->context;

	if (*context->allowed_cn != '\0' &&
		!tls_verify_on_list(context->allowed_cn, certificate, has_common_name))
		return tls_verify_refuse(stream, certificate, "common name is not allowed");
	if (*context->allowed_hostname != '\0' &&
		!tls_verify_on_list(context->allowed_hostname, certificate, has_host_name))
		return tls_verify_refuse(stream, certificate,
								 "none of the certificate's host names is allowed");
	return true;
}

static X509 *
find_revoked(const TlsContext *context, X509_STORE_CTX *store_context)
{
	RevocableWalk walk = {.verified = X509_STORE_CTX_get0_chain(store_context),
						  .presented = X509_STORE_CTX_get0_untrusted(store_context)};
	X509 *certificate;

	while ((certificate = next_revocable(&walk)) != NULL)
		if (trust_is_revoked(context, certificate))
			break;
	return certificate;
}

/* [tls-9] The handshake proves that the other side also has the key. */
static bool
verify_secret(Stream *stream, X509_STORE_CTX *store_context)
{
	const X509 *certificate = X509_STORE_CTX_get0_cert(store_context);

	if (X509_cmp(certificate, stream->context->certificate) == 0)
		return true;
	X509_STORE_CTX_set_error(store_context, X509_V_ERR_CERT_UNTRUSTED);
	return tls_verify_refuse(stream, certificate,
							 "the other side has another --peer-secret-file, or none");
}

int
tls_verify(X509_STORE_CTX *store_context, void *arg)
{
	const SSL *ssl =
		X509_STORE_CTX_get_ex_data(store_context, SSL_get_ex_data_X509_STORE_CTX_idx());
	Stream *stream = SSL_get_app_data(ssl);
	const TlsContext *context = stream->context;
	X509 *certificate = X509_STORE_CTX_get0_cert(store_context), *revoked;
	int error = X509_V_OK;

	(void) arg;
	if (context->is_secret)
		return verify_secret(stream, store_context);
	if (!trust_prepare(stream->context, store_context))
		error = X509_V_ERR_STORE_LOOKUP;
	else if (!tls_verify_chain(store_context, context->listens ? XKU_SSL_CLIENT : XKU_SSL_SERVER,
							   (int64_t) (clock_os.wall_ns(&clock_os) / NS_PER_S)))
	{
		error = X509_STORE_CTX_get_error(store_context);
		certificate = X509_STORE_CTX_get_current_cert(store_context);
	}
	else if (!context->listens && !tls_names_host(certificate, stream->remote))
		error = X509_V_ERR_HOSTNAME_MISMATCH;
	else if ((revoked = find_revoked(context, store_context)) != NULL)
	{
		error = X509_V_ERR_CERT_REVOKED;
		certificate = revoked;
		stream->is_revoked = true;
	}
	else if (!is_allowed(stream, certificate) ||
			 (stream->context->check_address && !comes_from_its_address(stream, certificate)))
	{
		X509_STORE_CTX_set_error(store_context, X509_V_ERR_APPLICATION_VERIFICATION);
		return 0;
	}
	X509_STORE_CTX_set_error(store_context, error);
	/* A chain that did not fit may have left an error, and SSL_get_error() would find it. */
	if (error == X509_V_OK)
		ERR_clear_error();
	return error == X509_V_OK ||
		   tls_verify_refuse(stream, certificate, X509_verify_cert_error_string(error));
}

/* ---- a certificate that names hosts must come from one of them ---- */

static bool
tls_verify_next_name(Names *names, char *buffer, size_t size)
{
	while (names->next < sk_GENERAL_NAME_num(names->all))
	{
		const GENERAL_NAME *name = sk_GENERAL_NAME_value(names->all, names->next++);
		int length;

		if (name->type != GEN_DNS)
			continue;
		length = ASN1_STRING_length(name->d.dNSName);
		if (length <= 0 || (size_t) length >= size)
			continue;
		memcpy(buffer, ASN1_STRING_get0_data(name->d.dNSName), (size_t) length);
		buffer[length] = '\0';
		if (strlen(buffer) == (size_t) length)
			return true;
	}
	return false;
}

/* As in etcd, the * of a certificate stands for any number of labels here. */
static bool
covers(const char *pattern, const char *name)
{
	size_t length = strlen(name), suffix = strlen(pattern) - 1;

	if (pattern[0] != '*' || pattern[1] != '.')
		return strcasecmp(name, pattern) == 0;
	return length > suffix && strcasecmp(name + length - suffix, pattern + 1) == 0;
}

/* Is this name of the client's address in the certificate?  `arg` has the certificate's names. */
static bool
is_in_certificate(void *arg, const char *name)
{
	Names names = {.all = arg};
	char pattern[NAME_SIZE];

	while (tls_verify_next_name(&names, pattern, sizeof(pattern)))
		if (covers(pattern, name))
			return true;
	return false;
}

void
tls_expect_hosts(const char *(*list)(void) )
{
	expected_hosts = list;
}

/* Without memory the host is left out, which can only reject the client. */
static void
add_host(AddressCheck *check, const char *name)
{
	char **hosts = reallocarray(check->hosts, check->host_count + 1, sizeof(*hosts));

	if (hosts == NULL)
		return;
	check->hosts = hosts;
	hosts[check->host_count] = strdup(name);
	check->host_count += hosts[check->host_count] != NULL;
}

static bool
add_expected_host(void *arg, const char *name)
{
	AddressCheck *check = arg;

	if (tls_names_host(check->certificate, name))
		add_host(check, name);
	return false;
}

/*
 * etcd can match a wildcard only through the PTR record.  A restarted pod connects before it has
 * one, and a DNS cache then repeats the negative response for its TTL.  So the expected hosts that
 * the wildcard covers are looked up as if the certificate listed them.
 */
static bool
dns_confirms_address(AddressCheck *check)
{
	Names names = {.all = check->names};
	char name[NAME_SIZE];
	bool has_wildcard = false, found;

	while (tls_verify_next_name(&names, name, sizeof(name)))
	{
		if (name[0] == '*')
			has_wildcard = true;
		else
			add_host(check, name);
	}
	if (has_wildcard && expected_hosts != NULL)
		(void) tls_verify_on_list(expected_hosts(), check, add_expected_host);
	found = resolve_names(check->address, is_in_certificate, check->names,
						  (const char *const *) check->hosts, check->host_count,
						  clock_os.monotonic_ns(&clock_os) + RESOLVE_WAIT_NS, check->error);
	for (size_t i = 0; i < check->host_count; i++)
		free(check->hosts[i]);
	free(check->hosts);
	return found;
}

/* Copies the host without its port: "127.0.0.1" from "127.0.0.1:80", "::1" from "[::1]:80". */
static void
split_remote(const char *remote, char *host, size_t size)
{
	const char *colon = strrchr(remote, ':');
	size_t length = colon == NULL ? strlen(remote) : (size_t) (colon - remote);

	if (length >= 2 && remote[0] == '[' && remote[length - 1] == ']')
	{
		remote++;
		length -= 2;
	}
	snprintf(host, size, "%.*s", (int) length, remote);
}

static bool
comes_from_its_address(Stream *stream, X509 *certificate)
{
	char host[sizeof(stream->remote)];
	char why[NAME_SIZE];
	int state; /* this becomes -1 if the certificate has no SAN */
	GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, &state, NULL);
	AddressCheck check = {.certificate = certificate, .names = names, .address = host};
	bool named = false, addressed = false, found;

	if (names == NULL && state != -1)
		return tls_verify_refuse(stream, certificate, "could not read the certificate's names");
	split_remote(stream->remote, host, sizeof(host));
	for (int i = 0; i < sk_GENERAL_NAME_num(names); i++)
	{
		int type = sk_GENERAL_NAME_value(names, i)->type;

		named |= type == GEN_DNS;
		addressed |= type == GEN_IPADD;
	}
	/* A client on a unix socket has no address.  It is on this machine, so it is accepted. */
	found = (!named && !addressed) || strcmp(host, "unix") == 0 ||
			tls_names_host(certificate, host) || (named && dns_confirms_address(&check));
	GENERAL_NAMES_free(names);
	if (found)
		return true;
	snprintf(why, sizeof(why), "certificate does not match the remote address%s%.200s",
			 check.error[0] != '\0' ? ": " : "", check.error);
	return tls_verify_refuse(stream, certificate, why);
}

static bool
tls_verify_refuse(Stream *stream, const X509 *certificate, const char *why)
{
	char subject[NAME_SIZE];

	snprintf(stream->error, sizeof(stream->error), "certificate %s: %s",
			 tls_subject(certificate, subject, sizeof(subject)), why);
	return false;
}
