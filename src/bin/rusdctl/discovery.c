/*
 * discovery.c
 *	  Finds out about endpoints: by SRV records, and by the pages that they serve.
 *
 * src/bin/rusdctl/discovery.c
 */
#include "rusd_fe.h"

#include "base/port/resolve.h"
#include "ctl.h"

/* ==== SRV records ==== */

#define RECORDS_MAX 256

char **
discover_endpoints(const char *domain, const char *suffix, size_t *count, const char **error)
{
	static const char *const services[][2] = {{"_etcd-client-ssl", "https"},
											  {"_etcd-client", "http"}};
	static SrvRecord records[RECORDS_MAX];
	char why[2][SRV_ERROR_BYTES];
	char **endpoints = ctl_alloc(2 * RECORDS_MAX * sizeof(*endpoints));

	*count = 0;
	for (size_t k = 0; k < lengthof(services); k++)
	{
		int found = srv_lookup(ctl_printf("%s%s%s._tcp.%s", services[k][0],
										  *suffix != '\0' ? "-" : "", suffix, domain),
							   records, RECORDS_MAX, why[k]);

		for (int i = 0; i < found; i++)
			endpoints[(*count)++] =
				ctl_printf("%s://%s:%u", services[k][1], records[i].target, records[i].port);
	}
	if (*count > 0)
		return endpoints;
	*error = ctl_printf("dns lookup errors: %s and %s", why[0], why[1]);
	return NULL;
}

/* ==== pages ==== */

/* Far more than any server's /metrics.  Only the part that is used takes memory. */
#define PAGE_BYTES_MAX (64 << 20)

const char *
http_get(const char *endpoint, const char *path, ConnectOptions *options, int64_t timeout,
		 CtlError *error)
{
	const OutboundWait wait = {.deadline = client_now() + timeout};
	const char *page = NULL;
	bool is_open = false;
	Connection c;

	(void) connection_resolve(&c, endpoint, options->tls, wait.deadline);
	for (const struct addrinfo *at = c.addresses; at != NULL && !is_open; at = at->ai_next)
		is_open = connection_open(&c, at, options, "http/1.1", wait.deadline);
	*error = (CtlError){is_open ? ctl_printf("no response from %s", endpoint)
								: ctl_printf("%s", c.error),
						.is_tls_alert = c.stream.got_alert};
	if (is_open)
	{
		/* An HTTP/1.0 response is never chunked, and ends with its connection. */
		const char *request = ctl_printf("GET %s HTTP/1.0\r\nHost: %s\r\n\r\n", path, c.authority);
		char *buffer = malloc(PAGE_BYTES_MAX);
		Status status;

		if (buffer == NULL)
			ctl_fail(EXIT_ERROR, "out of memory");
		status = outbound_http(&c.stream, request, buffer, PAGE_BYTES_MAX, &(size_t){0}, &wait);
		if (status == RUSD_OK || status == RUSD_IO)
			page = ctl_printf("%s", buffer);
		free(buffer);
	}
	connection_free(&c);
	return page;
}

/* ==== what answers at an endpoint ==== */

#define PATIENCE_NS 1000000000

/* Returns all client URLs in a page that lists members, separated by commas. */
static const char *
client_urls(const char *page)
{
	static const char list[] = "\"clientURLs\":[";
	const char *all = "";

	while ((page = strstr(page, list)) != NULL)
	{
		page += strlen(list);
		size_t length;

		for (char *url; (url = take_quoted(&page, &length)) != NULL; page += *page == ',')
			all = ctl_printf("%s%s%s", all, *all != '\0' ? "," : "",
							 table_bytes((ProtobufCBinaryData){length, (uint8_t *) url}));
	}
	return all;
}

/* A TLS server may answer a plain request with "400 bad request", so that answer proves nothing. */
static bool
proves_plain_text(const char *page)
{
	return page != NULL && strncmp(page, "HTTP/1.", 7) == 0 && strncmp(page + 8, " 400", 4) != 0;
}

const char *
diagnose_endpoint(const char *endpoint, ConnectOptions *options)
{
	static ConnectOptions anybody = {.cacert = "", .cert = "", .key = "", .skip_verify = true};
	const char *scheme = strstr(endpoint, "://");
	const char *bare = scheme != NULL ? scheme + 3 : endpoint;
	bool wants_tls = scheme != NULL ? strncasecmp(endpoint, "https", 5) == 0 : options->tls;

	if (strncasecmp(endpoint, "unix", 4) == 0)
		return NULL;
	for (int i = 0; i < 2; i++)
	{
		bool tls = wants_tls == (i == 0);
		const char *address = ctl_printf("%s://%s", tls ? "https" : "http", bare);
		CtlError why;
		const char *page =
			http_get(address, "/members", i == 0 ? options : &anybody, PATIENCE_NS, &why);

		if (page != NULL && strstr(page, "\"peerURLs\":") != NULL)
			return ctl_printf("%s is a peer URL; clients are served at %s", endpoint,
							  client_urls(page));
		if (i == 1 && (tls ? page != NULL || why.is_tls_alert : proves_plain_text(page)))
			return ctl_printf("%s speaks %s: the endpoint is %s", endpoint,
							  tls ? "TLS" : "plain text, not TLS", address);
	}
	return NULL;
}
