/*
 * certificate.c
 *	  Reads a certificate's host names, common name and expiry, and names self-signed ones.
 *
 * src/backend/network/tls/certificate.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <strings.h>

#include "tls_int.h"

/*
 * For backends, peer processes and tools, in a handshake.  Names are read as Go reads them.
 * OpenSSL's X509_check_host() does it differently: it refuses "*.local" and names with underscores,
 * and ".example.com" means all hosts below example.com.
 */

#define ADDRESS_BYTES 16
/*
 * A certificate is due for renewal in its last 30 days, but only in the last 1/10 of its lifetime.
 * Tools that issue short-lived certificates renew them before that.
 */
#define RENEWAL_MAX_SECONDS ((int64_t) 30 * 24 * 60 * 60)
#define RENEWAL_DIVISOR 10

/*
 * A host name has labels with single dots between them.  A label has letters, digits, _ and -, but
 * does not begin with -.
 */
static bool
is_host_name(const char *name, size_t length)
{
	bool begins = true;

	for (size_t i = 0; i < length; i++)
	{
		unsigned char c = (unsigned char) name[i];

		if (c == '.' ? begins : !isalnum(c) && c != '_' && (c != '-' || begins))
			return false;
		begins = c == '.';
	}
	return !begins;
}

/* The first label in the certificate may be *, which stands for exactly one label. */
static bool
matches_host(const ASN1_IA5STRING *name, const char *host)
{
	const char *pattern = (const char *) ASN1_STRING_get0_data(name);
	size_t length = (size_t) ASN1_STRING_length(name), host_length = strlen(host);
	size_t bare = host_length > 0 && host[host_length - 1] == '.' ? host_length - 1 : host_length;
	size_t star = length > 2 && memcmp(pattern, "*.", 2) == 0 ? 1 : 0;

	if (is_host_name(host, bare) && is_host_name(pattern + 2 * star, length - 2 * star))
	{
		size_t skipped = star == 0 ? 0 : strcspn(host, ".");

		return bare - skipped == length - star &&
			   strncasecmp(host + skipped, pattern + star, length - star) == 0;
	}
	/*
	 * If one of the two texts is not a host name, they match only if they are equal, apart from
	 * upper and lower case.
	 */
	return length > 0 && length == host_length && strncasecmp(pattern, host, length) == 0;
}

/* Writes every address in the form of IPv6, so that addresses can be compared. */
static void
widen(const uint8_t *bytes, size_t length, uint8_t address[ADDRESS_BYTES])
{
	static const uint8_t prefix[ADDRESS_BYTES] = {[10] = 0xff, [11] = 0xff};

	memcpy(address, prefix, ADDRESS_BYTES);
	memcpy(address + ADDRESS_BYTES - length, bytes, length);
}

/* Parses an IP address, with or without brackets. */
static bool
parse_address(const char *host, uint8_t address[ADDRESS_BYTES])
{
	uint8_t bytes[ADDRESS_BYTES];
	char bare[INET6_ADDRSTRLEN + 1];
	size_t length = strlen(host);

	if (length > 2 && host[0] == '[' && host[length - 1] == ']' && length - 2 < sizeof(bare))
	{
		memcpy(bare, host + 1, length - 2);
		bare[length - 2] = '\0';
		host = bare;
	}
	if (inet_pton(AF_INET, host, bytes) == 1)
		widen(bytes, 4, address);
	else if (inet_pton(AF_INET6, host, bytes) == 1)
		widen(bytes, ADDRESS_BYTES, address);
	else
		return false;
	return true;
}

static bool
names_is_address(const ASN1_OCTET_STRING *name, const uint8_t address[ADDRESS_BYTES])
{
	uint8_t named[ADDRESS_BYTES];
	size_t length = (size_t) ASN1_STRING_length(name);

	if (length != 4 && length != ADDRESS_BYTES)
		return false;
	widen(ASN1_STRING_get0_data(name), length, named);
	return memcmp(named, address, ADDRESS_BYTES) == 0;
}

bool
tls_names_host(const X509 *certificate, const char *host)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
	uint8_t address[ADDRESS_BYTES];
	bool numeric = parse_address(host, address);
	bool found = false;

	for (int i = 0; !found && i < sk_GENERAL_NAME_num(names); i++)
	{
		const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);

		if (numeric)
			found = name->type == GEN_IPADD && names_is_address(name->d.iPAddress, address);
		else
			found = name->type == GEN_DNS && matches_host(name->d.dNSName, host);
	}
	GENERAL_NAMES_free(names);
	return found;
}

bool
tls_common_name(const X509 *certificate, char *buffer, size_t size)
{
	const X509_NAME *subject = X509_get_subject_name(certificate);
	int last = -1;
	uint8_t *text = NULL;
	int length = -1;

	for (int next; (next = X509_NAME_get_index_by_NID(subject, NID_commonName, last)) >= 0;)
		last = next;
	if (last >= 0)
		length = ASN1_STRING_to_UTF8(&text,
									 X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, last)));
	*buffer = '\0';
	/* Ignore a name that contains a NUL, because everything after the NUL would be lost. */
	if (length >= 0 && (size_t) length < size && memchr(text, '\0', (size_t) length) == NULL)
		snprintf(buffer, size, "%.*s", length, (const char *) text);
	OPENSSL_free(text);
	return *buffer != '\0';
}

int64_t
certificate_expires(const X509 *certificate)
{
	struct tm end;

	/* The year 9999 stands for no expiry (RFC 5280, 4.1.2.5). */
	return ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) == 1 && end.tm_year < 9999 - 1900
			   ? (int64_t) timegm(&end)
			   : INT64_MAX;
}

int64_t
chain_expires(const STACK_OF(X509) * chain)
{
	int64_t first = INT64_MAX;

	for (int i = 0; i < sk_X509_num(chain); i++)
		first = Min(first, certificate_expires(sk_X509_value(chain, i)));
	return first;
}

static void
expiry_add(TlsExpiry *expiry, const X509 *certificate)
{
	int64_t end = certificate_expires(certificate), margin = RENEWAL_MAX_SECONDS;
	struct tm start;

	if (end == INT64_MAX)
		return;
	if (ASN1_TIME_to_tm(X509_get0_notBefore(certificate), &start) == 1)
		margin = Min(margin, Max(end - (int64_t) timegm(&start), 0) / RENEWAL_DIVISOR);
	expiry->expires = Min(expiry->expires, end);
	expiry->renewal_due = Min(expiry->renewal_due, end - margin);
}

static bool
is_replaced(const X509 *certificate, const STACK_OF(X509) * all)
{
	for (int i = 0; i < sk_X509_num(all); i++)
	{
		const X509 *other = sk_X509_value(all, i);

		if (X509_subject_name_cmp(certificate, other) == 0 &&
			certificate_expires(other) > certificate_expires(certificate) &&
			ASN1_STRING_cmp(X509_get0_pubkey_bitstr(certificate), X509_get0_pubkey_bitstr(other)) ==
				0)
			return true;
	}
	return false;
}

TlsExpiry
tls_expiry(const X509 *leaf, const STACK_OF(X509) * others)
{
	TlsExpiry expiry = TLS_NO_EXPIRY;

	if (leaf != NULL)
		expiry_add(&expiry, leaf);
	for (int i = 0; i < sk_X509_num(others); i++)
		if (!is_replaced(sk_X509_value(others, i), others))
			expiry_add(&expiry, sk_X509_value(others, i));
	return expiry;
}

bool
certificate_set_organization(X509 *certificate, int string_type, const char *organization)
{
	X509_NAME *name = X509_NAME_new();
	bool done = name != NULL &&
				X509_NAME_add_entry_by_txt(name, "O", string_type, (const uint8_t *) organization,
										   -1, -1, 0) == 1 &&
				X509_set_subject_name(certificate, name) == 1 &&
				X509_set_issuer_name(certificate, name) == 1;

	X509_NAME_free(name);
	return done;
}

static uint64_t
certificate_fingerprint(const X509 *certificate)
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	uint64_t result = 0;

	if (certificate != NULL && X509_digest(certificate, EVP_sha256(), digest, NULL) == 1)
		memcpy(&result, digest, sizeof(result));
	return result;
}

uint64_t
chain_fingerprint(const X509 *leaf, const STACK_OF(X509) * others)
{
	uint64_t result = certificate_fingerprint(leaf);

	for (int i = 0; i < sk_X509_num(others); i++)
		result += certificate_fingerprint(sk_X509_value(others, i));
	return result;
}
