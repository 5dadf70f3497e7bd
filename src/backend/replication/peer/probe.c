/*
 * probe.c
 *	  Sends probes (membership/probe.h) as HTTP requests.
 *
 * src/backend/replication/peer/probe.c
 */
#include "rusd.h"

#include "network/tls/contexts.h"
#include "replication/peer/probe.h"

static Status
take_report(void *report, const PeerHttpResponse *response, char error[PEER_ERROR_SIZE])
{
	if (probe_report_decode(response->body, report))
		return RUSD_OK;
	snprintf(error, PEER_ERROR_SIZE, "malformed response to a probe");
	return RUSD_IO;
}

Status
probe_send(const ConfigUrl *url, const ProbeRequest *request, int timeout_ms, ProbeReport *report,
		   char error[PEER_ERROR_SIZE])
{
	char value[PROBE_REQUEST_BYTES];
	char header[sizeof(PROBE_HEADER) + sizeof(value) + 4] = "";
	const PeerHttpRequest spec = {.path = PROBE_PATH,
								  .headers = header,
								  .body = "",
								  .take = take_report,
								  .taker = report,
								  .connect_limit_ms = probe_timeout_ms()};

	if (!config_allows_peer_url(url))
	{
		snprintf(error, PEER_ERROR_SIZE, "--peer-secret-file needs an https peer URL");
		return RUSD_IO;
	}
	if (request != NULL)
	{
		probe_request_encode(request, value);
		snprintf(header, sizeof(header), PROBE_HEADER ": %s\r\n", value);
	}
	/* A member may probe for longer than its certificate is valid. */
	if (config_url_has_tls(url))
		(void) tls_contexts_look();
	return peer_http_get(url, tls_contexts_get(TLS_TO_PEERS), &spec, timeout_ms, error);
}

Status
probe_any(const char *const *urls, uint32_t count, const ProbeRequest *request, int timeout_ms,
		  ProbeReport *report, char error[PEER_ERROR_SIZE])
{
	ConfigUrl url;

	snprintf(error, PEER_ERROR_SIZE, "no valid peer URL");
	for (uint32_t i = 0; i < count; i++)
		if (config_urls(urls[i], &url, 1) == 1 &&
			probe_send(&url, request, timeout_ms, report, error) == RUSD_OK)
			return RUSD_OK;
	return RUSD_IO;
}

bool
probe_url_resolves(const ConfigUrl *url)
{
	char error[RESOLVE_ERROR_BYTES];
	struct addrinfo *found = config_url_resolve(url, error);

	if (found == NULL)
		return false;
	resolve_free(found);
	return true;
}

bool
probe_found_no_process(const char *last_url, const char *error)
{
	ConfigUrl url;

	return strstr(error, strerror(ECONNREFUSED)) != NULL ||
		   (config_urls(last_url, &url, 1) == 1 && !probe_url_resolves(&url));
}
