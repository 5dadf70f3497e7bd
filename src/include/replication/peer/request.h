/*
 * request.h
 *	  A single blocking HTTP request to another member's peer port.
 *
 * For processes without a link, such as the startup and compare processes.
 *
 * src/include/replication/peer/request.h
 */
#ifndef PEER_REQUEST_H
#define PEER_REQUEST_H

#include "base/utils/config.h"
#include "network/outbound/outbound.h"
#include "replication/membership/probe.h"

#define PEER_ERROR_SIZE 512

typedef struct PeerHttpResponse
{
	uint64_t cluster_id; /* 0: the header is missing */
	uint64_t member_id;  /* 0: the header is missing */
	Bytes proof;         /* of the peer key; empty if the header is missing */
	const char *body;    /* NUL-terminated */
} PeerHttpResponse;

typedef struct PeerHttpRequest
{
	const char *path;
	/* Header lines that end with "\r\n".  peer_http_get() adds Host, Connection and Content-Length. */
	const char *headers;
	const char *body;
	/*
	 * Called for a response with status 200.  Unless it returns RUSD_OK, the next address is tried.
	 */
	Status (*take)(void *taker, const PeerHttpResponse *response, char error[PEER_ERROR_SIZE]);
	void *taker;
	int connect_limit_ms;  /* a connect timeout, if 5 seconds may be too short */
	ProbeOutcome *outcome; /* if not NULL, gets the strongest outcome of all addresses */
} PeerHttpRequest;

/*
 * Tries the URL's addresses in turn, until take() accepts a response.  Blocks during name
 * resolution, and then for at most `timeout_ms`.  The default connect timeout is 5 seconds.  An
 * https URL fails if `context` is NULL.
 */
extern Status peer_http_get(const ConfigUrl *url, TlsContext *context, const PeerHttpRequest *spec,
							int timeout_ms, char error[PEER_ERROR_SIZE]);

/* The parser of peer_http_get().  `text` is NUL-terminated, and response->body points into it. */
extern Status peer_response_parse(const char *text, PeerHttpResponse *response,
								  char error[PEER_ERROR_SIZE]);
/* Does the response have a Content-Length, and a body of that length? */
extern bool peer_response_is_complete(const char *text, size_t length);

#endif /* PEER_REQUEST_H */
