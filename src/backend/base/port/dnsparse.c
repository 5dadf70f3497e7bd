/*
 * dnsparse.c
 *	  Reads the records of a DNS response (RFC 1035, section 4.1).
 *
 * The parsers of c-ares 1.18 skip records that Go uses, and do not show the flags of the header.
 *
 * src/backend/base/port/dnsparse.c
 */
#include "rusd.h"

#define CARES_NO_DEPRECATED
#include <ares.h>
#include <arpa/nameser.h>

#include "resolve_int.h"

#define FLAG_RESPONSE 0x8000
#define FLAG_AUTHORITATIVE 0x0400
#define FLAG_RECURSIVE 0x0080
#define RCODE_BITS 4
#define SRV_FIXED_BYTES 6
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

static unsigned
read_16(Bytes message, size_t at)
{
	Check(at + 2 <= message.length);
	return (unsigned) message.data[at] << 8 | message.data[at + 1];
}

/* Reads the name at *at and moves behind it.  Returns NULL, or a string for ares_free_string(). */
static char *
read_name(Bytes message, size_t *at)
{
	char *name;
	long length;

	if (*at >= message.length || ares_expand_name(message.data + *at, message.data,
												  (int) message.length, &name, &length) != 0)
		return NULL;
	*at += (size_t) length;
	return name;
}

/* Moves behind the name at *at, and checks that `following` bytes come after it. */
static bool
skip_name(Bytes message, size_t *at, size_t following)
{
	char *name = read_name(message, at);

	if (name == NULL)
		return false;
	ares_free_string(name);
	return *at + following <= message.length;
}

/* Returns false if the data is malformed, or has a name that no host can have. */
static bool
visit_data(Bytes message, size_t at, size_t length, int type, DnsVisitor *visit, void *arg)
{
	DnsRecord record = {.name = NULL};
	char *name = NULL;
	bool is_valid;

	if (type == ns_t_a || type == ns_t_aaaa)
	{
		is_valid = length == (type == ns_t_a ? NS_INADDRSZ : NS_IN6ADDRSZ);
		if (is_valid)
			record.address = address_from_bytes(message.data + at, length);
	}
	else
	{
		if (type == ns_t_srv && length <= SRV_FIXED_BYTES)
			return false;
		if (type == ns_t_srv)
		{
			at += SRV_FIXED_BYTES;
			record.port = (uint16_t) read_16(message, at - 2);
		}
		record.name = name = read_name(message, &at);
		is_valid = name != NULL && strlen(name) < DNS_NAME_BYTES &&
				   name[strspn(name, HOST_CHARACTERS)] == '\0';
	}
	if (is_valid && visit != NULL)
		visit(arg, &record);
	if (name != NULL)
		ares_free_string(name);
	return is_valid;
}

static const char *
rcode_error(unsigned rcode)
{
	return ares_strerror(rcode == ns_r_servfail  ? ARES_ESERVFAIL
						 : rcode == ns_r_refused ? ARES_EREFUSED
						 : rcode == ns_r_formerr ? ARES_EFORMERR
												 : ARES_ENOTIMP);
}

/*
 * Like Go, this trusts the server to have followed any CNAME, and takes all answers of the right
 * type, whatever their names and order.  It keeps those that precede a malformed record.
 */
DnsParseResult
dns_parse(Bytes message, int type, DnsVisitor *visit, void *arg, const char **error)
{
	size_t at = NS_HFIXEDSZ;
	unsigned flags, rcode, answers, records;
	unsigned found = 0, unusable = 0, i;

	*error = "malformed DNS response";
	if (!skip_name(message, &at, NS_QFIXEDSZ) || (read_16(message, 2) & FLAG_RESPONSE) == 0)
		return DNS_FAILED;
	at += NS_QFIXEDSZ;
	flags = read_16(message, 2);
	rcode = flags & ((1U << RCODE_BITS) - 1);
	answers = read_16(message, 6);
	records = answers + read_16(message, 8) + read_16(message, 10);
	for (i = 0; i < records && skip_name(message, &at, NS_RRFIXEDSZ); i++)
	{
		int record_type = (int) read_16(message, at);
		size_t length = read_16(message, at + NS_RRFIXEDSZ - 2);

		/* EDNS has the upper bits of the response code in the place of a TTL. */
		if (i >= answers && record_type == ns_t_opt)
			rcode |= (unsigned) message.data[at + 4] << RCODE_BITS;
		at += NS_RRFIXEDSZ;
		if (at + length > message.length)
			break;
		if (i < answers && record_type == type)
			++*(visit_data(message, at, length, type, visit, arg) ? &found : &unusable);
		at += length;
	}
	if (rcode == ns_r_nxdomain)
		return DNS_NOT_FOUND;
	if (rcode == ns_r_noerror && found > 0)
		return DNS_FOUND;
	if (rcode != ns_r_noerror)
		*error = rcode_error(rcode);
	else if (answers == 0 && (flags & (FLAG_AUTHORITATIVE | FLAG_RECURSIVE)) == 0)
		*error = "lame referral: the DNS server does not recurse";
	else if (i >= answers && unusable == 0)
		return DNS_NOT_FOUND;
	return DNS_FAILED;
}
