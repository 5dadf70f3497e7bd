/*
 * address.c
 *	  Socket addresses that need no lookup, and lists of addresses.
 *
 * src/backend/base/port/address.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <strings.h>
#include <sys/ioctl.h>
#include <sys/un.h>
#include <unistd.h>

#include "resolve_int.h"

typedef struct Address
{
	/* must be first: resolve_free() frees the whole struct by the address of `info` */
	struct addrinfo info;
	struct sockaddr_storage address;
	int rank; /* for address_sort() */
} Address;

/* Returns NULL if there is no memory. */
static struct addrinfo *
make_address(const void *address, socklen_t length)
{
	Address *entry = calloc(1, sizeof(*entry));

	if (entry == NULL)
		return NULL;
	memcpy(&entry->address, address, length);
	entry->info = (struct addrinfo){.ai_family = entry->address.ss_family,
									.ai_socktype = SOCK_STREAM,
									.ai_addrlen = length,
									.ai_addr = (struct sockaddr *) &entry->address};
	return &entry->info;
}

/* ---- IP addresses ---- */

IpAddress
address_from_bytes(const void *bytes, size_t length)
{
	IpAddress address = {.in6.sin6_family = AF_INET6};

	Check(length == sizeof(struct in_addr) || length == sizeof(struct in6_addr));
	if (length == sizeof(struct in6_addr))
	{
		memcpy(&address.in6.sin6_addr, bytes, length);
		if (!IN6_IS_ADDR_V4MAPPED(&address.in6.sin6_addr))
			return address;
	}
	address.in = (struct sockaddr_in){.sin_family = AF_INET};
	memcpy(&address.in.sin_addr, (const char *) bytes + length - sizeof(struct in_addr),
		   sizeof(struct in_addr));
	return address;
}

Bytes
address_bytes(const IpAddress *address)
{
	if (address->any.sa_family == AF_INET)
		return (Bytes){(const uint8_t *) &address->in.sin_addr, sizeof(struct in_addr)};
	return (Bytes){address->in6.sin6_addr.s6_addr, sizeof(struct in6_addr)};
}

/* if_nametoindex() opens a Unix socket, which a process that checks a certificate may not do. */
static uint32_t
interface_index(const char *name)
{
	struct ifreq request = {.ifr_ifindex = 0};
	int file = strlen(name) < IF_NAMESIZE ? socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
	bool exists;

	if (file < 0)
		return 0;
	memcpy(request.ifr_name, name, strlen(name));
	exists = ioctl(file, SIOCGIFINDEX, &request) == 0;
	close(file);
	return exists ? (uint32_t) request.ifr_ifindex : 0;
}

/* A URL has %25 for the percent sign (RFC 6874), and gets here as it was written. */
static uint32_t
zone_index(const char *zone)
{
	uint32_t index = interface_index(zone);

	if (index == 0 && strncmp(zone, "25", 2) == 0)
		index = interface_index(zone + 2);
	return index != 0 ? index : (uint32_t) strtoul(zone, NULL, 10);
}

bool
address_parse(const char *text, IpAddress *address)
{
	char bare[INET6_ADDRSTRLEN];
	size_t length = strcspn(text, "%");
	struct in6_addr bytes;

	if (inet_pton(AF_INET, text, &bytes) == 1)
	{
		*address = address_from_bytes(&bytes, sizeof(struct in_addr));
		return true;
	}
	if (length >= sizeof(bare))
		return false;
	memcpy(bare, text, length);
	bare[length] = '\0';
	if (inet_pton(AF_INET6, bare, &bytes) != 1)
		return false;
	*address = address_from_bytes(&bytes, sizeof(bytes));
	if (text[length] == '\0' || address->any.sa_family == AF_INET)
		return true;
	address->in6.sin6_scope_id = zone_index(text + length + 1);
	return address->in6.sin6_scope_id != 0;
}

/* A non-numeric port becomes 0, so connecting fails. */
bool
address_append(struct addrinfo **list, IpAddress address, const char *port)
{
	in_port_t number = htons((uint16_t) strtoul(port, NULL, 10));
	bool is_ipv4 = address.any.sa_family == AF_INET;

	*(is_ipv4 ? &address.in.sin_port : &address.in6.sin6_port) = number;
	while (*list != NULL)
		list = &(*list)->ai_next;
	*list = make_address(&address, is_ipv4 ? sizeof(address.in) : sizeof(address.in6));
	return *list != NULL;
}

struct addrinfo *
resolve_known(const char *host, const char *port)
{
	struct addrinfo *found = NULL;
	IpAddress address;

	if (address_parse(host, &address))
		(void) address_append(&found, address, port);
	/* This must be this machine, whatever hosts file and DNS say (RFC 6761). */
	else if (strcasecmp(host, "localhost") == 0 && address_parse("127.0.0.1", &address) &&
			 address_append(&found, address, port) && address_parse("::1", &address))
		(void) address_append(&found, address, port);
	return found;
}

bool
resolve_is_loopback(const char *host)
{
	IpAddress address;

	if (!address_parse(host, &address))
		return strcasecmp(host, "localhost") == 0;
	return address.any.sa_family == AF_INET ? address_bytes(&address).data[0] == IN_LOOPBACKNET
											: IN6_IS_ADDR_LOOPBACK(&address.in6.sin6_addr);
}

/* ---- destination address selection: rules 1, 2, 5 and 6 of RFC 6724 ---- */

#define PRECEDENCE_MAX 50

/* The default policy table, without its deprecated prefixes.  The precedence implies the label. */
static int
precedence_of(const IpAddress *address)
{
	const uint8_t *bytes = address_bytes(address).data;

	if (address->any.sa_family == AF_INET)
		return 35;
	if (IN6_IS_ADDR_LOOPBACK(&address->in6.sin6_addr))
		return PRECEDENCE_MAX;
	if (memcmp(bytes, "\x20\x02", 2) == 0) /* 6to4 */
		return 30;
	if (memcmp(bytes, "\x20\x01\x00\x00", 4) == 0) /* Teredo */
		return 5;
	return (bytes[0] & 0xfe) == 0xfc ? 3 : 40; /* unique local, or global */
}

static bool
is_link_local(const IpAddress *address)
{
	return address->any.sa_family == AF_INET6 && IN6_IS_ADDR_LINKLOCAL(&address->in6.sin6_addr);
}

/* Connecting a UDP socket sends nothing, but makes the kernel choose a route and a source. */
static int
rank_of(const struct addrinfo *info)
{
	int file = socket(info->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	IpAddress to, from = {.in6.sin6_family = AF_UNSPEC};
	socklen_t length = sizeof(from);
	bool has_route = file >= 0 && connect(file, info->ai_addr, info->ai_addrlen) == 0 &&
					 getsockname(file, &from.any, &length) == 0;
	bool suits_source;

	if (file >= 0)
		close(file);
	if (!has_route)
		return 0;
	memcpy(&to, info->ai_addr, sizeof(to));
	suits_source =
		precedence_of(&to) == precedence_of(&from) && is_link_local(&to) == is_link_local(&from);
	return precedence_of(&to) + (suits_source ? PRECEDENCE_MAX : 0);
}

/* A stable insertion sort. */
struct addrinfo *
address_sort(struct addrinfo *list)
{
	struct addrinfo *sorted = NULL;

	if (list == NULL || list->ai_next == NULL)
		return list;
	while (list != NULL)
	{
		struct addrinfo *moved = list;
		struct addrinfo **at = &sorted;
		int rank = ((Address *) moved)->rank = rank_of(moved);

		list = list->ai_next;
		while (*at != NULL && ((Address *) *at)->rank >= rank)
			at = &(*at)->ai_next;
		moved->ai_next = *at;
		*at = moved;
	}
	return sorted;
}

/* ---- unix sockets ---- */

struct addrinfo *
resolve_path(const char *path, char error[RESOLVE_ERROR_BYTES])
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	size_t length = strlen(path);
	int problem = length == 0 ? EINVAL : length >= sizeof(address.sun_path) ? ENAMETOOLONG : ENOMEM;
	struct addrinfo *found = NULL;

	if (problem == ENOMEM)
	{
		memcpy(address.sun_path, path, length);
		found = make_address(&address, sizeof(address));
	}
	if (found == NULL)
		snprintf(error, RESOLVE_ERROR_BYTES, "socket %s: %s", path, strerror(problem));
	return found;
}

/* ---- lists of addresses ---- */

void
resolve_free(struct addrinfo *found)
{
	while (found != NULL)
	{
		struct addrinfo *next = found->ai_next;

		free(found);
		found = next;
	}
}

bool
resolve_meet(const struct addrinfo *left, const struct addrinfo *right)
{
	for (const struct addrinfo *l = left; l != NULL; l = l->ai_next)
	{
		for (const struct addrinfo *r = right; r != NULL; r = r->ai_next)
		{
			if (l->ai_addrlen == r->ai_addrlen &&
				memcmp(l->ai_addr, r->ai_addr, l->ai_addrlen) == 0)
				return true;
		}
	}
	return false;
}
