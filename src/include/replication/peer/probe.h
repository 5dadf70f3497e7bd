/*
 * probe.h
 *	  Sends a probe (membership/probe.h) to the peer port of another member.
 *
 * src/include/replication/peer/probe.h
 */
#ifndef PEER_PROBE_H
#define PEER_PROBE_H

#include "replication/membership/probe.h"
#include "replication/peer/request.h"

/*
 * Blocks like peer_http_get(), and makes the same TLS checks as a link.  `request` may be NULL.  Fills
 * `error` if there is no valid response.
 */
extern ProbeOutcome probe_send(const ConfigUrl *url, const ProbeRequest *request, int timeout_ms,
							   ProbeReport *report, char error[PEER_ERROR_SIZE]);
/* Tries the URLs of a member until one responds.  Returns the strongest outcome. */
extern ProbeOutcome probe_any(const char *const *urls, uint32_t count, const ProbeRequest *request,
							  int timeout_ms, ProbeReport *report, char error[PEER_ERROR_SIZE]);

/* Blocks while the resolver works. */
extern bool probe_url_resolves(const ConfigUrl *url);

#endif /* PEER_PROBE_H */
