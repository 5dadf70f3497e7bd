/*
 * resolve.c
 *	  Finds the addresses of a host, the names of an address, and SRV records, by the hosts file and
 *	  DNS.
 *
 * src/backend/base/port/resolve.c
 */
#include "rusd.h"

#include <arpa/nameser.h>
#include <strings.h>

#include "base/port/clock.h"
#include "resolve_int.h"

#define REVERSE_NAME_BYTES (32 * sizeof("f") + sizeof("in-addr.arpa."))

/* ==== the hosts file, which is read as Go reads it ==== */

/* As in Go, an unknown source such as "resolve" stands for DNS, unless "dns" is listed too. */
static bool
dns_precedes_hosts(void)
{
	FILE *file = fopen("/etc/nsswitch.conf", "re");
	bool has_files = false, has_dns = false, is_dns_first = false, is_other_first = false;
	char *line = NULL;
	size_t size = 0;

	while (file != NULL && getline(&line, &size, file) > 0)
	{
		char *rest, *word;

		line[strcspn(line, "#")] = '\0';
		word = strtok_r(line, BLANKS ":", &rest);
		if (word == NULL || strcmp(word, "hosts") != 0)
			continue;
		while ((word = strtok_r(NULL, BLANKS ":[", &rest)) != NULL)
		{
			has_files |= strcmp(word, "files") == 0;
			has_dns |= strcmp(word, "dns") == 0;
			is_dns_first |= has_dns && !has_files;
			is_other_first |= !has_files;
		}
	}
	free(line);
	if (file != NULL)
		fclose(file);
	return has_dns ? is_dns_first : is_other_first;
}

/* Calls visit() for each name in the file, with the text of its address. */
static void
hosts_each(void (*visit)(void *arg, const char *address, char *name), void *arg)
{
	FILE *file = fopen("/etc/hosts", "re");
	char *line = NULL;
	size_t size = 0;

	while (file != NULL && getline(&line, &size, file) > 0)
	{
		char *rest, *address, *name;

		line[strcspn(line, "#")] = '\0';
		address = strtok_r(line, BLANKS, &rest);
		while (address != NULL && (name = strtok_r(NULL, BLANKS, &rest)) != NULL)
			visit(arg, address, name);
	}
	free(line);
	if (file != NULL)
		fclose(file);
}

/* "a.b" and "a.b." are the same host, whereas "a" is local and "a." is a top-level domain. */
static size_t
host_length(const char *name)
{
	size_t length = strlen(name);

	return length > 0 && name[length - 1] == '.' && memchr(name, '.', length - 1) != NULL
			   ? length - 1
			   : length;
}

typedef struct HostsSearch
{
	const DnsLookup *lookup;
	bool is_found;
} HostsSearch;

static void
hosts_match_name(void *arg, const char *address, char *name)
{
	HostsSearch *search = arg;
	const DnsLookup *lookup = search->lookup;
	size_t length = host_length(name);
	DnsRecord record = {.name = NULL};

	if (length != host_length(lookup->name) || strncasecmp(name, lookup->name, length) != 0 ||
		!address_parse(address, &record.address))
		return;
	search->is_found = true;
	lookup->visit(lookup->arg, &record);
}

/* Answers a lookup of addresses from the hosts file.  Returns false if the name is not there. */
static bool
hosts_lookup(const DnsLookup *lookup)
{
	HostsSearch search = {.lookup = lookup};

	hosts_each(hosts_match_name, &search);
	return search.is_found;
}

/* ==== the addresses of a host ==== */

typedef struct Addresses
{
	const char *port;
	struct addrinfo *list;
	bool out_of_memory;
} Addresses;

static void
collect_address(void *arg, const DnsRecord *record)
{
	Addresses *found = arg;

	found->out_of_memory |= !address_append(&found->list, record->address, found->port);
}

struct addrinfo *
resolve_until(const char *host, const char *port, uint64_t deadline_ns,
			  char error[RESOLVE_ERROR_BYTES])
{
	Addresses found = {.port = port, .list = resolve_known(host, port)};
	DnsLookup lookup = {
		.name = host, .types = {ns_t_a, ns_t_aaaa}, .visit = collect_address, .arg = &found};
	bool is_dns_first;

	if (found.list != NULL)
		return found.list;
	is_dns_first = dns_precedes_hosts();
	if (is_dns_first || !hosts_lookup(&lookup))
		dns_lookup(&lookup, 1, deadline_ns, NULL);
	if (is_dns_first && lookup.error != NULL)
		(void) hosts_lookup(&lookup);
	if (found.list != NULL && !found.out_of_memory)
		return address_sort(found.list);
	resolve_free(found.list);
	snprintf(error, RESOLVE_ERROR_BYTES, "lookup %s: %s", host,
			 found.out_of_memory ? strerror(ENOMEM) : lookup.error);
	errno = lookup.is_negative ? ENOENT : EAGAIN;
	return NULL;
}

struct addrinfo *
resolve(const char *host, const char *port, char error[RESOLVE_ERROR_BYTES])
{
	return resolve_until(host, port, clock_os.monotonic_ns(&clock_os) + RESOLVE_WAIT_NS, error);
}

/* ==== the names of an address ==== */

typedef struct AddressCheck
{
	IpAddress address;
	bool (*matches)(void *arg, const char *name);
	void *arg;
	bool has_name;
	bool is_confirmed;
} AddressCheck;

static bool
is_checked_address(const AddressCheck *check, const IpAddress *address)
{
	Bytes own = address_bytes(&check->address), other = address_bytes(address);

	return own.length == other.length && memcmp(own.data, other.data, own.length) == 0;
}

static void
check_name(void *arg, const DnsRecord *record)
{
	AddressCheck *check = arg;

	check->has_name = true;
	check->is_confirmed = check->is_confirmed || check->matches(check->arg, record->name);
}

static void
check_address(void *arg, const DnsRecord *record)
{
	AddressCheck *check = arg;

	check->is_confirmed |= is_checked_address(check, &record->address);
}

static void
hosts_match_address(void *check, const char *address, char *name)
{
	DnsRecord record = {.name = name};

	if (name[strlen(name) - 1] == '.')
		name[strlen(name) - 1] = '\0';
	if (*name != '\0' && address_parse(address, &record.address) &&
		is_checked_address(check, &record.address))
		check_name(check, &record);
}

/* RFC 1035, section 3.5, and RFC 3596, section 2.5. */
static void
reverse_name(const IpAddress *address, char name[REVERSE_NAME_BYTES])
{
	bool is_ipv4 = address->any.sa_family == AF_INET;
	Bytes bytes = address_bytes(address);

	for (size_t i = bytes.length; i-- > 0;)
		name += is_ipv4 ? snprintf(name, sizeof("255."), "%u.", bytes.data[i])
						: snprintf(name, sizeof("f.f."), "%x.%x.", bytes.data[i] & 0xf,
								   bytes.data[i] >> 4);
	snprintf(name, sizeof("in-addr.arpa."), "%s.arpa.", is_ipv4 ? "in-addr" : "ip6");
}

/* Checks a host that needs no lookup.  Returns false for any other. */
static bool
check_known(AddressCheck *check, const char *host)
{
	struct addrinfo *known = resolve_known(host, "0");

	if (known == NULL)
		return false;
	for (const struct addrinfo *at = known; at != NULL; at = at->ai_next)
		check->is_confirmed |= is_checked_address(check, (const void *) at->ai_addr);
	resolve_free(known);
	return true;
}

/* `lookups` has space for all hosts and the reverse lookup, whose error is returned. */
static const char *
confirm_address(AddressCheck *check, const char *const *hosts, size_t host_count,
				DnsLookup *lookups, uint64_t deadline_ns)
{
	int type = check->address.any.sa_family == AF_INET ? ns_t_a : ns_t_aaaa;
	bool is_dns_first = dns_precedes_hosts();
	char reverse[REVERSE_NAME_BYTES];
	size_t count = 0;

	reverse_name(&check->address, reverse);
	if (!is_dns_first)
		hosts_each(hosts_match_address, check);
	if (!check->has_name)
		lookups[count++] =
			(DnsLookup){.name = reverse, .types = {ns_t_ptr}, .visit = check_name, .arg = check};
	for (size_t i = 0; i < host_count && !check->is_confirmed; i++)
	{
		lookups[count] =
			(DnsLookup){.name = hosts[i], .types = {type}, .visit = check_address, .arg = check};
		if (!check_known(check, hosts[i]) && (is_dns_first || !hosts_lookup(&lookups[count])))
			count++;
	}
	if (!check->is_confirmed && count > 0)
		dns_lookup(lookups, count, deadline_ns, &check->is_confirmed);
	for (size_t i = 0; is_dns_first && i < count && !check->is_confirmed; i++)
	{
		if (lookups[i].error != NULL && i == 0)
			hosts_each(hosts_match_address, check);
		else if (lookups[i].error != NULL)
			(void) hosts_lookup(&lookups[i]);
	}
	return check->has_name || check->is_confirmed ? NULL : lookups[0].error;
}

bool
resolve_names(const char *address, bool (*matches)(void *arg, const char *name), void *arg,
			  const char *const *hosts, size_t host_count, uint64_t deadline_ns,
			  char error[RESOLVE_ERROR_BYTES])
{
	AddressCheck check = {.matches = matches, .arg = arg};
	DnsLookup *lookups;
	const char *reason;

	error[0] = '\0';
	if (!address_parse(address, &check.address))
		return false;
	lookups = calloc(host_count + 1, sizeof(*lookups));
	reason = lookups == NULL ? strerror(ENOMEM)
							 : confirm_address(&check, hosts, host_count, lookups, deadline_ns);
	free(lookups);
	if (reason != NULL)
		snprintf(error, RESOLVE_ERROR_BYTES, "lookup %s: %s", address, reason);
	return check.is_confirmed;
}

/* ==== SRV records ==== */

typedef struct SrvRecords
{
	SrvRecord *records;
	int max;
	int count; /* may exceed `max` */
} SrvRecords;

static void
collect_srv_record(void *arg, const DnsRecord *record)
{
	SrvRecords *found = arg;

	if (found->count < found->max)
	{
		snprintf(found->records[found->count].target, SRV_TARGET_BYTES, "%s", record->name);
		found->records[found->count].port = record->port;
	}
	found->count++;
}

int
srv_lookup(const char *name, SrvRecord *records, int max, char error[SRV_ERROR_BYTES])
{
	SrvRecords found = {.records = records, .max = max};
	DnsLookup lookup = {
		.name = name, .types = {ns_t_srv}, .visit = collect_srv_record, .arg = &found};

	dns_lookup(&lookup, 1, clock_os.monotonic_ns(&clock_os) + RESOLVE_WAIT_NS, NULL);
	if (lookup.error == NULL && found.count <= max)
		return found.count;
	snprintf(error, SRV_ERROR_BYTES, "lookup %.200s: %s", name,
			 lookup.error != NULL ? lookup.error : "malformed response or too many records");
	return -1;
}
