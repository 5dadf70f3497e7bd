/*
 * probe.c
 *	  Sends probes (membership/probe.h) as HTTP requests.
 *
 * src/backend/replication/peer/probe.c
 */
#include "rusd.h"

#include "base/ipc/process.h"
#include "network/peerkey/peerkey.h"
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

ProbeOutcome
probe_send(const ConfigUrl *url, const ProbeRequest *request, int timeout_ms, ProbeReport *report,
		   char error[PEER_ERROR_SIZE])
{
	char value[PROBE_REQUEST_BYTES];
	char header[sizeof(PROBE_HEADER) + sizeof(value) + 4 + PEER_KEY_LINES_BYTES] = "";
	ProbeOutcome outcome;
	const PeerHttpRequest spec = {.path = PROBE_PATH,
								  .headers = header,
								  .body = "",
								  .take = take_report,
								  .taker = report,
								  .outcome = &outcome,
								  .connect_limit_ms = probe_timeout_ms()};

	if (!config_allows_peer_url(url))
	{
		snprintf(error, PEER_ERROR_SIZE, "--peer-secret-file needs an https peer URL");
		return PROBE_UNREACHABLE;
	}
	if (request != NULL)
	{
		probe_request_encode(request, value);
		snprintf(header, sizeof(header), PROBE_HEADER ": %s\r\n", value);
	}
	/* The proof covers the history ID, and a removal is final there, so a replay does no harm. */
	if (request != NULL && request->removed_id != 0)
	{
		PeerKeyCheck check = peer_key_begin(my_shm, request->removed_id);

		peer_key_request_lines(&check, bytes_of_text(value), header + strlen(header));
	}
	/* A member may probe for longer than its certificate is valid. */
	if (config_url_has_tls(url))
		(void) tls_contexts_look();
	(void) peer_http_get(url, tls_contexts_get(TLS_TO_PEERS), &spec, timeout_ms, error);
	return outcome;
}

ProbeOutcome
probe_any(const char *const *urls, uint32_t count, const ProbeRequest *request, int timeout_ms,
		  ProbeReport *report, char error[PEER_ERROR_SIZE])
{
	ProbeOutcome best = PROBE_REFUSED;

	snprintf(error, PEER_ERROR_SIZE, "no valid peer URL");
	for (uint32_t i = 0; i < count && best != PROBE_ANSWERED; i++)
	{
		char why[PEER_ERROR_SIZE] = "";
		ProbeOutcome outcome;
		ConfigUrl url;

		if (config_urls(urls[i], &url, 1) != 1 ||
			(outcome = probe_send(&url, request, timeout_ms, report, why)) < best)
			continue;
		best = outcome;
		memcpy(error, why, sizeof(why));
	}
	return best;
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
