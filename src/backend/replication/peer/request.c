/*
 * request.c
 *	  Single HTTP or gRPC requests from a process that has no link and can afford to block.
 *
 * src/backend/replication/peer/request.c
 */
#include "rusd.h"

#include <ctype.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "base/ipc/process.h"
#include "base/port/largestatic.h"
#include "network/peerkey/peerkey.h"
#include "replication/peer/call.h"

/* Even the list of 64 members with 16 URLs each is shorter. */
#define RESPONSE_BYTES_MAX (1024 * 1024)
/* For connecting and the handshake.  It is short, because a machine that is off never responds. */
#define CONNECT_TIMEOUT_MS 5000
#define KEEPALIVE_S 5

StaticAssert(PEER_ERROR_SIZE == STREAM_ERROR_SIZE, "errors are written to the stream");

typedef struct Request
{
	const char *protocol;   /* for ALPN */
	int connect_timeout_ms; /* for each address */
	int timeout_ms;         /* for all addresses together, after the lookup */
	/* Sends the request to one connected address.  Writes an error to stream.error. */
	Status (*perform)(struct Request *request, const char *authority);
	const void *arg;
	Stream stream;
	OutboundWait wait;
	ProbeOutcome outcome;
	/* The results of a gRPC call. */
	Bytes response;
	GrpcCode code;
} Request;

/* Tries the URL's addresses in turn until one succeeds.  Otherwise reports the strongest failure. */
static Status
try_addresses(Request *request, const ConfigUrl *url, TlsContext *context,
			  char error[PEER_ERROR_SIZE])
{
	struct addrinfo *found = config_url_resolve(url, error);
	int64_t deadline = outbound_now() + request->timeout_ms * NS_PER_MS;
	Stream *stream = &request->stream;
	OutboundWait *wait = &request->wait;
	char authority[CONFIG_URL_SIZE];
	Status status = RUSD_IO;

	wait->stop = &stop_requested;
	for (const struct addrinfo *at = found; at != NULL && status != RUSD_OK; at = at->ai_next)
	{
		int64_t end = outbound_address_deadline(at, deadline);
		ProbeOutcome outcome = PROBE_ANSWERED;

		wait->deadline = Min(end, outbound_now() + request->connect_timeout_ms * NS_PER_MS);
		status = outbound_connect(stream, at, NULL, wait);
		if (status != RUSD_OK)
			outcome = errno == ECONNREFUSED ? PROBE_REFUSED : PROBE_UNREACHABLE;
		if (status == RUSD_OK && config_url_has_tls(url))
			status =
				outbound_handshake(stream, context, config_url_host(url), request->protocol, wait);
		wait->deadline = end;
		if (status == RUSD_OK)
			status = request->perform(request, config_url_authority(url, authority));
		else if (status != RUSD_TIMEOUT)
			status = RUSD_IO;
		if (status != RUSD_OK && outcome == PROBE_ANSWERED)
			outcome = status == RUSD_TIMEOUT ? PROBE_STALLED : PROBE_REJECTED;
		if (status != RUSD_OK && outcome >= request->outcome)
			snprintf(error, PEER_ERROR_SIZE, "%s", stream->error);
		request->outcome = Max(request->outcome, outcome);
		outbound_close(stream);
	}
	resolve_free(found);
	return status == RUSD_TIMEOUT ? RUSD_IO : status;
}

/* ---- HTTP ---- */

/* Returns where the number in a header line begins, or NULL.  `end` is the end of the last line. */
static const char *
find_number(const char *headers, const char *end, const char *line)
{
	const char *found = strcasestr(headers, line);

	if (found == NULL || found >= end)
		return NULL;
	found += strlen(line);
	found += strspn(found, " \t");
	/* After an empty value, strtoull() would skip the line break and read on. */
	return isxdigit((unsigned char) *found) ? found : NULL;
}

/* Returns the value of a header line as a hexadecimal number, or 0 if the line is missing. */
static uint64_t
find_id(const char *headers, const char *end, const char *line)
{
	const char *number = find_number(headers, end, line);

	return number == NULL ? 0 : strtoull(number, NULL, 16);
}

bool
peer_response_is_complete(const char *text, size_t length)
{
	const char *end = strstr(text, "\r\n\r\n");
	const char *number = end == NULL ? NULL : find_number(text, end, "\r\nContent-Length:");

	return number != NULL && strtoull(number, NULL, 10) == length - (size_t) (end + 4 - text);
}

/* If the peer rejects the request, the first line of the body gives the reason. */
Status
peer_response_parse(const char *text, PeerHttpResponse *response, char error[PEER_ERROR_SIZE])
{
	const char *body = strstr(text, "\r\n\r\n");
	const char *proof;

	if (strncmp(text, "HTTP/1.1 ", 9) != 0 || body == NULL)
	{
		snprintf(error, PEER_ERROR_SIZE, "connection closed without a response");
		return RUSD_IO;
	}
	body += 4;
	if (strncmp(text + 9, "200 ", 4) != 0)
	{
		snprintf(error, PEER_ERROR_SIZE, "unexpected response \"%.*s\"",
				 (int) Min(strcspn(body, "\r\n"), 200), body);
		return RUSD_IO;
	}
	response->cluster_id = find_id(text, body - 4, "\r\nX-Etcd-Cluster-ID:");
	response->member_id = find_id(text, body - 4, "\r\nX-Server-From:");
	proof = find_number(text, body - 4, "\r\n" PEER_KEY_PROOF ":");
	response->proof = (Bytes){(const uint8_t *) proof, proof != NULL ? strcspn(proof, " \t\r") : 0};
	response->body = body;
	return RUSD_OK;
}

static Status
perform_http(Request *request, const char *authority)
{
	char *response = *LARGE_STATIC(char[RESPONSE_BYTES_MAX]);
	const PeerHttpRequest *spec = request->arg;
	Stream *stream = &request->stream;
	char text[1024];
	size_t length = (size_t) snprintf(
		text, sizeof(text),
		"GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n%sContent-Length: %zu\r\n\r\n%s",
		spec->path, authority, spec->headers, strlen(spec->body), spec->body);
	PeerHttpResponse parsed;
	Status status;

	Check(length < sizeof(text));
	/* A hash may take hours, so the kernel must notice if the host is gone. */
	(void) setsockopt(stream->socket, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
	(void) setsockopt(stream->socket, IPPROTO_TCP, TCP_KEEPIDLE, &(int){KEEPALIVE_S}, sizeof(int));
	(void) setsockopt(stream->socket, IPPROTO_TCP, TCP_KEEPINTVL, &(int){KEEPALIVE_S}, sizeof(int));
	status = outbound_http(stream, text, response, RESPONSE_BYTES_MAX, &length, &request->wait);
	/* etcd often keeps the connection open for seconds after its response. */
	if (status != RUSD_OK && !peer_response_is_complete(response, length))
		return status == RUSD_TIMEOUT ? status : RUSD_IO;
	status = peer_response_parse(response, &parsed, stream->error);
	return status == RUSD_OK ? spec->take(spec->taker, &parsed, stream->error) : status;
}

Status
peer_http_get(const ConfigUrl *url, TlsContext *context, const PeerHttpRequest *spec,
			  int timeout_ms, char error[PEER_ERROR_SIZE])
{
	Request request = {.protocol = "http/1.1",
					   .connect_timeout_ms = Max(CONNECT_TIMEOUT_MS, spec->connect_limit_ms),
					   .timeout_ms = timeout_ms,
					   .perform = perform_http,
					   .arg = spec};
	Status status = try_addresses(&request, url, context, error);

	if (spec->outcome != NULL)
		*spec->outcome = request.outcome;
	return status;
}

/* ---- gRPC ---- */

/* Sends the request message, waits for the end of the call, and copies its response. */
static Status
complete_call(Request *request, NetLink *link, LinkCall *call, Bytes message)
{
	uint8_t *copy = *LARGE_STATIC(uint8_t[RESPONSE_BYTES_MAX]);
	uint8_t *space = link_call_append(call, message.length);
	Stream *stream = &request->stream;
	LinkCallResult result;

	if (space != NULL)
		memcpy(space, message.data, message.length);
	link_call_finish(call);
	for (bool is_late = false; !link_call_ended(call, &result);)
	{
		Status status;

		/* A server that never pauses must not keep this process busy. */
		if (is_late || stop_requested)
			return outbound_fail(stream, RUSD_IO, OUTBOUND_TIMED_OUT);
		is_late = outbound_now() >= request->wait.deadline;
		status = outbound_exchange(stream, link, &request->wait);
		if (status == RUSD_END)
			return outbound_fail(stream, RUSD_IO, "connection closed without a response");
		if (status != RUSD_OK)
			return RUSD_IO;
	}
	request->code = result.code;
	if (result.code != 0 && *result.text != '\0')
		return outbound_fail(stream, RUSD_IO, result.text);
	if (result.code != 0 || !link_call_next(call, &message) || message.length == 0)
		return outbound_fail(stream, RUSD_IO, "request rejected without a reason");
	request->response = (Bytes){copy, bytes_take(&message, copy, RESPONSE_BYTES_MAX)};
	return RUSD_OK;
}

static Status
perform_grpc(Request *request, const char *authority)
{
	const PeerCall *spec = request->arg;
	const NetLinkField token = {"token", spec->token};
	Status status = outbound_fail(&request->stream, RUSD_IO, "no memory");
	NetLink *link;
	LinkCall *call;

	request->code = 0;
	if (net_link_connect(authority, request->stream.has_tls, RESPONSE_BYTES_MAX, &link) != RUSD_OK)
		return status;
	call = link_call_open(link, spec->path, &token, *spec->token != '\0');
	if (call != NULL)
	{
		status = complete_call(request, link, call, spec->request);
		link_call_close(call);
	}
	net_link_destroy(link);
	return status;
}

Status
peer_call(const ConfigUrl *url, TlsContext *context, const PeerCall *call, Bytes *response,
		  GrpcCode *code, char error[PEER_ERROR_SIZE])
{
	Request request = {.protocol = "h2",
					   .connect_timeout_ms = call->connect_limit_ms,
					   .timeout_ms = call->timeout_ms,
					   .perform = perform_grpc,
					   .arg = call};
	Status status = try_addresses(&request, url, context, error);

	*response = request.response;
	*code = request.code;
	return status;
}
