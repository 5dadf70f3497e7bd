/*
 * trust.c
 *	  The CAs and revoked serial numbers of a context, in a form that all processes share.
 *
 * OpenSSL's objects are several times larger than the files, and cannot be shared after a fork.  So a
 * context keeps only a read-only image without pointers: three sorted tables of DER strings.  Serial
 * numbers are searched in place.  A process parses only the CAs that its handshakes need [tls-8].
 *
 * src/backend/network/tls/trust.c
 */
#include "rusd.h"

#include <malloc.h>
#include <sys/mman.h>

#include "tls_int.h"

/* A process keeps about this many parsed CAs.  If there are no more, it parses all in advance. */
#define PARSED_MAX 16
/* TLS limits the list of CA names in a CertificateRequest, with other extensions, to 64 KiB. */
#define ADVERTISED_BYTES_MAX 65000
/* Of a chain of trusted CAs.  Verification gives up earlier. */
#define DEPTH_MAX 32

/* String i extends from offsets[i] to offsets[i + 1]: first subjects, then CAs, then serial numbers. */
typedef struct TrustImage
{
	uint32_t ca_count;
	uint32_t serial_count;
	uint32_t offsets[];
} TrustImage;

static Bytes
image_string(const TrustImage *image, uint32_t i)
{
	return (Bytes){(const uint8_t *) image + image->offsets[i],
				   image->offsets[i + 1] - image->offsets[i]};
}

static const TrustImage *
image_of(const TlsContext *context)
{
	return (const void *) context->trust.data;
}

/* ---- building the image ---- */

static int
compare_subjects(const X509 *const *a, const X509 *const *b)
{
	return X509_subject_name_cmp(*a, *b);
}

static int
compare_strings(const void *a, const void *b)
{
	return compare_bytes(*(const Bytes *) a, *(const Bytes *) b);
}

/* Fills the strings, which the caller must free even after a failure. */
static bool
encode_strings(const TlsContext *context, Bytes *strings, uint32_t ca_count)
{
	Bytes *serials = strings + 2 * (size_t) ca_count, *serial = serials;
	uint8_t *der;
	int length = 1;

	(void) sk_X509_set_cmp_func(context->trusted, compare_subjects);
	sk_X509_sort(context->trusted);
	for (uint32_t i = 0; length > 0 && i < 2 * ca_count; i++)
	{
		const X509 *ca = sk_X509_value(context->trusted, (int) (i % ca_count));

		der = NULL;
		length =
			i < ca_count ? i2d_X509_NAME(X509_get_subject_name(ca), &der) : i2d_X509_AUX(ca, &der);
		strings[i] = (Bytes){der, (size_t) length};
	}
	for (int i = 0; i < sk_X509_CRL_num(context->revoked); i++)
	{
		STACK_OF(X509_REVOKED) *list = X509_CRL_get_REVOKED(sk_X509_CRL_value(context->revoked, i));

		for (int k = 0; length > 0 && k < sk_X509_REVOKED_num(list); k++)
		{
			der = NULL;
			length = i2d_ASN1_INTEGER(
				X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(list, k)), &der);
			*serial++ = (Bytes){der, (size_t) length};
		}
	}
	if (length > 0)
		qsort(serials, (size_t) (serial - serials), sizeof(Bytes), compare_strings);
	return length > 0;
}

static bool
write_image(TlsContext *context, const Bytes *strings, uint32_t ca_count, uint32_t serial_count)
{
	size_t count = 2 * (size_t) ca_count + serial_count;
	size_t offset = sizeof(TrustImage) + (count + 1) * sizeof(uint32_t), length = offset;
	TrustImage *image;

	for (size_t i = 0; i < count; i++)
		length += strings[i].length;
	if (length > INT32_MAX)
		return false;
	image = mmap(NULL, length, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (image == MAP_FAILED)
		return false;
	image->ca_count = ca_count;
	image->serial_count = serial_count;
	for (size_t i = 0; i < count; offset += strings[i++].length)
	{
		image->offsets[i] = (uint32_t) offset;
		memcpy((uint8_t *) image + offset, strings[i].data, strings[i].length);
	}
	image->offsets[count] = (uint32_t) offset;
	context->trust = (Bytes){(const uint8_t *) image, length};
	return mprotect(image, length, PROT_READ) == 0;
}

Status
trust_pack(TlsContext *context, const TlsContext *previous)
{
	const TrustImage *kept =
		context->revoked == NULL && previous != NULL ? image_of(previous) : NULL;
	uint32_t kept_count = kept != NULL ? kept->serial_count : 0;
	uint32_t ca_count = (uint32_t) sk_X509_num(context->trusted), serial_count = 0;
	size_t count;
	Bytes *strings;
	bool ok;

	Assert(context->trusted != NULL && context->trust.data == NULL);
	/* The number of a missing list is -1. */
	for (int i = 0; i < sk_X509_CRL_num(context->revoked); i++)
		serial_count += (uint32_t) Max(
			sk_X509_REVOKED_num(X509_CRL_get_REVOKED(sk_X509_CRL_value(context->revoked, i))), 0);
	count = 2 * (size_t) ca_count + serial_count;
	strings = OPENSSL_zalloc((count + kept_count + 1) * sizeof(Bytes));
	ok = strings != NULL && encode_strings(context, strings, ca_count);
	for (uint32_t i = 0; ok && i < kept_count; i++)
		strings[count + i] = image_string(kept, 2 * kept->ca_count + i);
	ok = ok && write_image(context, strings, ca_count, serial_count + kept_count);
	for (size_t i = 0; strings != NULL && i < count; i++)
		OPENSSL_free((void *) (uintptr_t) strings[i].data);
	OPENSSL_free(strings);
	return ok ? RUSD_OK : RUSD_NO_MEMORY;
}

void
trust_free_parsed(TlsContext *context)
{
	sk_X509_pop_free(context->trusted, X509_free);
	sk_X509_CRL_pop_free(context->revoked, X509_CRL_free);
	context->trusted = NULL;
	context->revoked = NULL;
	/* Children would inherit the freed pages, and keep them when the next reload overwrites ours. */
	(void) malloc_trim(0);
}

void
trust_release(TlsContext *context)
{
	if (context->trust.data != NULL)
		(void) munmap((void *) (uintptr_t) context->trust.data, context->trust.length);
	context->trust = (Bytes){NULL, 0};
}

/* ---- revocation ---- */

/*
 * Only serial numbers are compared, so a CRL of another CA can list a certificate by accident.  That
 * must not happen to a root CA, which is therefore skipped unless the other side presents it.
 */
X509 *
next_revocable(RevocableWalk *walk)
{
	int verified_count = Max(sk_X509_num(walk->verified), 0);

	while (walk->next < verified_count)
	{
		X509 *certificate = sk_X509_value(walk->verified, walk->next++);

		if (walk->next == 1 || (X509_get_extension_flags(certificate) & EXFLAG_SS) == 0)
			return certificate;
	}
	if (walk->next - verified_count >= sk_X509_num(walk->presented))
		return NULL;
	return sk_X509_value(walk->presented, walk->next++ - verified_count);
}

static bool
lists_serial(const TrustImage *image, Bytes der)
{
	uint32_t low = 2 * image->ca_count, high = low + image->serial_count;
	int order = 1;

	while (low < high && order != 0)
	{
		uint32_t middle = low + (high - low) / 2;

		order = compare_bytes(image_string(image, middle), der);
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return order == 0;
}

bool
trust_is_revoked(const TlsContext *context, const X509 *certificate)
{
	uint8_t *der = NULL;
	bool is_revoked;
	int length;

	if (image_of(context)->serial_count == 0)
		return false;
	length = i2d_ASN1_INTEGER(X509_get0_serialNumber(certificate), &der);
	is_revoked = length <= 0 || lists_serial(image_of(context), (Bytes){der, (size_t) length});
	OPENSSL_free(der);
	return is_revoked;
}

bool
tls_context_revokes(const TlsContext *context, Bytes serials)
{
	if (context == NULL || context->trust.data == NULL)
		return false;
	while (serials.length > 0 && serials.data[0] != 0 && serials.data[0] < serials.length)
	{
		Bytes der = {serials.data + 1, serials.data[0]};

		if (lists_serial(image_of(context), der))
			return true;
		bytes_skip(&serials, 1 + der.length);
	}
	return false;
}

/* ---- CAs ---- */

static X509_NAME *
parse_subject(const TrustImage *image, uint32_t i)
{
	Bytes der = image_string(image, i);

	return d2i_X509_NAME(NULL, &der.data, (long) der.length);
}

/* Names have to be parsed, because equal ones can differ in case and string type. */
static int
compare_subject(const TrustImage *image, uint32_t i, const X509_NAME *name)
{
	X509_NAME *subject = parse_subject(image, i);
	int order = subject == NULL ? 1 : X509_NAME_cmp(subject, name);

	X509_NAME_free(subject);
	return order;
}

static X509 *
parse_ca(const TrustImage *image, uint32_t i)
{
	Bytes der = image_string(image, image->ca_count + i);

	return d2i_X509_AUX(NULL, &der.data, (long) der.length);
}

Status
trust_copy_cas(const TlsContext *current, TlsContext *next)
{
	const TrustImage *image = image_of(current);

	sk_X509_pop_free(next->trusted, X509_free);
	if ((next->trusted = sk_X509_new_reserve(NULL, (int) image->ca_count)) == NULL)
		return RUSD_NO_MEMORY;
	for (uint32_t i = 0; i < image->ca_count; i++)
	{
		X509 *ca = parse_ca(image, i);

		if (ca == NULL)
			return RUSD_NO_MEMORY;
		(void) sk_X509_push(next->trusted, ca);
	}
	return RUSD_OK;
}

/* Adds a CA to the store.  Returns a reference that the caller must free, or NULL. */
static X509 *
add_ca(TlsContext *context, uint32_t i)
{
	X509 *ca = parse_ca(image_of(context), i);

	if (ca != NULL && X509_STORE_add_cert(SSL_CTX_get_cert_store(context->ssl_context), ca) == 1)
	{
		context->parsed_cas++;
		return ca;
	}
	X509_free(ca);
	return NULL;
}

/* Adds all CAs with this subject to the store, and then their issuers. */
static bool
add_subject(TlsContext *context, X509_STORE_CTX *request, const X509_NAME *name, int depth)
{
	const TrustImage *image = image_of(context);
	STACK_OF(X509) *added = X509_STORE_CTX_get1_certs(request, name);
	uint32_t low = 0, high = image->ca_count;
	bool ok = true, is_known = sk_X509_num(added) > 0;

	sk_X509_pop_free(added, X509_free);
	if (is_known || depth > DEPTH_MAX)
		return true;
	while (low < high)
	{
		uint32_t middle = low + (high - low) / 2;

		if (compare_subject(image, middle, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	for (; ok && low < image->ca_count && compare_subject(image, low, name) == 0; low++)
	{
		X509 *ca = add_ca(context, low);

		ok = ca != NULL && add_subject(context, request, X509_get_issuer_name(ca), depth + 1);
		X509_free(ca);
	}
	return ok;
}

bool
trust_prepare(TlsContext *context, X509_STORE_CTX *request)
{
	const STACK_OF(X509) *presented = X509_STORE_CTX_get0_untrusted(request);
	bool ok = true;

	if (context->trust.data == NULL)
		return false;
	if (image_of(context)->ca_count <= PARSED_MAX)
		return true;
	/* A certificate that the peer presents may itself be trusted. */
	for (int i = 0; ok && i < sk_X509_num(presented); i++)
		ok = add_subject(context, request, X509_get_subject_name(sk_X509_value(presented, i)), 0) &&
			 add_subject(context, request, X509_get_issuer_name(sk_X509_value(presented, i)), 0);
	/* The store may now have only some CAs of a subject, so trust_trim() must empty it. */
	if (!ok)
		context->parsed_cas += PARSED_MAX + 1;
	return ok;
}

void
trust_trim(TlsContext *context)
{
	X509_STORE *empty = context->parsed_cas > PARSED_MAX ? X509_STORE_new() : NULL;

	if (empty == NULL)
		return;
	SSL_CTX_set_cert_store(context->ssl_context, empty);
	context->parsed_cas = 0;
}

/* A client that has several certificates chooses by these names.  No list means any CA. */
static bool
advertise_cas(const TlsContext *context)
{
	const TrustImage *image = image_of(context);
	STACK_OF(X509_NAME) * names;

	if (image->offsets[image->ca_count] - image->offsets[0] + 2 * image->ca_count >
		ADVERTISED_BYTES_MAX)
		return true;
	if ((names = sk_X509_NAME_new_reserve(NULL, (int) image->ca_count)) == NULL)
		return false;
	SSL_CTX_set_client_CA_list(context->ssl_context, names);
	for (uint32_t i = 0; i < image->ca_count; i++)
	{
		X509_NAME *name = parse_subject(image, i);

		if (name == NULL)
			return false;
		(void) sk_X509_NAME_push(names, name);
	}
	return true;
}

Status
trust_install(TlsContext *context, bool advertises)
{
	uint32_t count = image_of(context)->ca_count;

	for (uint32_t i = 0; count <= PARSED_MAX && i < count; i++)
	{
		X509 *ca = add_ca(context, i);

		if (ca == NULL)
			return RUSD_NO_MEMORY;
		X509_free(ca);
	}
	return !advertises || advertise_cas(context) ? RUSD_OK : RUSD_NO_MEMORY;
}
