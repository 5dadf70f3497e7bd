/*
 * resolve_int.h
 *	  What resolve.c, dns.c, dnsparse.c and address.c share.  Each of them calls only those after it.
 *
 * src/backend/base/port/resolve_int.h
 */
#ifndef PORT_RESOLVE_INT_H
#define PORT_RESOLVE_INT_H

#include <netinet/in.h>

#include "base/port/resolve.h"

#define BLANKS " \t\r\n"
#define DNS_NAME_BYTES 255 /* the longest name as text, with its final dot and a null byte */

/* ---- address.c ---- */

typedef union IpAddress
{
	struct sockaddr any;
	struct sockaddr_in in;
	struct sockaddr_in6 in6;
} IpAddress;

/* `bytes` has 4 or 16 bytes.  An IPv4-mapped address becomes IPv4.  The port is 0. */
extern IpAddress address_from_bytes(const void *bytes, size_t length);
/* Reads an IP address, with an optional IPv6 zone.  The port is 0. */
extern bool address_parse(const char *text, IpAddress *address);
extern Bytes address_bytes(const IpAddress *address);
/* Appends to a list for resolve_free().  Returns false if there is no memory. */
extern bool address_append(struct addrinfo **list, IpAddress address, const char *port);
/* Returns the list in the order in which its addresses should be tried. */
extern struct addrinfo *address_sort(struct addrinfo *list);

/* ---- dns.c ---- */

typedef struct DnsRecord
{
	IpAddress address; /* A and AAAA */
	const char *name;  /* PTR and SRV; without a final dot */
	uint16_t port;     /* SRV */
} DnsRecord;

typedef void DnsVisitor(void *arg, const DnsRecord *record);

typedef struct DnsLookup
{
	const char *name;
	int types[2]; /* the second may be 0 */
	DnsVisitor *visit;
	void *arg;
	const char *error; /* the result: NULL if there were records */
	bool is_negative;  /* the error is that the name does not exist */
} DnsLookup;

/*
 * Runs the lookups concurrently, and visits the records of each as soon as it has succeeded.
 * Returns early if a visitor sets *is_done, which may be NULL.
 */
extern void dns_lookup(DnsLookup *lookups, size_t count, uint64_t deadline_ns, const bool *is_done);

/* ---- dnsparse.c ---- */

typedef enum DnsParseResult
{
	DNS_FOUND,
	DNS_NOT_FOUND,
	DNS_FAILED /* another server may succeed */
} DnsParseResult;

/* Visits a response's records of one type.  `visit` may be NULL.  Sets *error for DNS_FAILED. */
extern DnsParseResult dns_parse(Bytes message, int type, DnsVisitor *visit, void *arg,
								const char **error);

#endif /* PORT_RESOLVE_INT_H */
