/*
 * resolve_probe.c
 *	  Prints what rusd's resolver finds, as resolve_probe.go does for Go's.
 *
 * usage: resolve_probe host|addr|srv NAME
 *
 * test/cluster/resolve_probe.c
 */
#include "rusd.h"

#include <arpa/inet.h>

#include "base/port/clock.h"
#include "base/port/resolve.h"

static bool
print_name(void *arg, const char *name)
{
	(void) arg;
	printf("%s\n", name);
	return false;
}

static void
print_addresses(const char *host, char error[RESOLVE_ERROR_BYTES])
{
	struct addrinfo *found = resolve(host, "0", error);

	for (const struct addrinfo *at = found; at != NULL; at = at->ai_next)
	{
		const struct sockaddr_in *in = (const void *) at->ai_addr;
		const struct sockaddr_in6 *in6 = (const void *) at->ai_addr;
		const void *bytes =
			at->ai_family == AF_INET ? (const void *) &in->sin_addr : &in6->sin6_addr;
		char text[INET6_ADDRSTRLEN];

		printf("%s\n", inet_ntop(at->ai_family, bytes, text, sizeof(text)));
	}
	resolve_free(found);
}

int
main(int argc, char **argv)
{
	char error[RESOLVE_ERROR_BYTES] = "";
	SrvRecord records[64];
	int count = 0;

	Check(argc == 3);
	if (strcmp(argv[1], "host") == 0)
		print_addresses(argv[2], error);
	else if (strcmp(argv[1], "addr") == 0)
		(void) resolve_names(argv[2], print_name, NULL, NULL, 0,
							 clock_os.monotonic_ns(&clock_os) + RESOLVE_WAIT_NS, error);
	else
		count = srv_lookup(argv[2], records, lengthof(records), error);
	for (int i = 0; i < count; i++)
		printf("%s:%u\n", records[i].target, records[i].port);
	fputs(error, stderr);
	return *error != '\0';
}
