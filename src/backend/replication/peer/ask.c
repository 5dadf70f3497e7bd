/*
 * ask.c
 *	  Questions to other members: pages over HTTP, and calls by gRPC.
 *
 * src/backend/replication/peer/ask.c
 */
#include "rusd.h"

#include <ctype.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/ipc/process.h"
#include "base/port/clock.h"
#include "base/port/largestatic.h"
#include "network/net/link.h"
#include "network/tls/stream.h"
#include "replication/peer/ask.h"
#include "replication/peer/call.h"

typedef struct Reach
{
	const ConfigUrl *url; /* the URL of the server */
	Stream stream;
	uint64_t deadline_ns;
	char *error;
} Reach;

/* What the caller wants from a server, and how much time it has. */
typedef struct ReachTalk
{
	const char *protocol; /* for TLS: "h2" or "http/1.1" */
	int reach_ms;         /* the most time to connect to one address */
	int timeout_ms;       /* the most time for all addresses together */
	Status (*talk)(Reach *reach, void *arg);
	void *arg;
} ReachTalk;

/* ==== reaching a member ==== */

/*
 * The process waits only for its socket.  It checks every LOOK_MS whether it has to stop.
 *
 * Only the startup process and process compare do this.  They do nothing else until it is over.
 */

#define NS_PER_MS UINT64_C(1000000)
#define LOOK_MS 100

/* Writes the reason to the caller's error, and returns RUSD_IO. */
static Status
reach_fails(Reach *reach, const char *why)
{
	snprintf(reach->error, PEER_ASK_ERROR_SIZE, "%s", why);
	return RUSD_IO;
}

static bool
wait_for(const Reach *reach, int waits)
{
	struct pollfd polled = {.fd = reach->stream.socket,
							.events = (short) ((waits & STREAM_WRITABLE) ? POLLOUT : POLLIN)};
	uint64_t now;

	while (!stop_requested && (now = clock_os.monotonic_ns(&clock_os)) < reach->deadline_ns)
	{
		uint64_t left_ms = (reach->deadline_ns - now) / NS_PER_MS + 1;

		if (poll(&polled, 1, (int) Min(left_ms, LOOK_MS)) > 0)
			return true;
	}
	return false;
}

/* ---- connecting ---- */

static bool
ask_wait_connected(void *reach, int file)
{
	(void) file;
	return wait_for(reach, STREAM_WRITABLE);
}

static Status
connect_to(Reach *reach, const struct addrinfo *address)
{
	int file = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (file < 0)
		return reach_fails(reach, strerror(errno));
	stream_plain(&reach->stream, file);
	if (resolve_connect(file, address, ask_wait_connected, reach))
		return RUSD_OK;
	(void) reach_fails(reach, strerror(errno));
	close(file);
	return RUSD_IO;
}

static Status
handshake(Reach *reach, TlsContext *context, const char *protocol)
{
	Status status;

	if (!config_url_has_tls(reach->url))
		return RUSD_OK;
	if (context == NULL)
		return reach_fails(reach, "no TLS certificate or CA is configured");
	if (tls_connect(&reach->stream, context, reach->stream.socket, config_url_host(reach->url),
					protocol) != RUSD_OK)
		return reach_fails(reach, "out of memory for TLS");
	while ((status = stream_handshake(&reach->stream)) == RUSD_AGAIN)
		if (!wait_for(reach, reach->stream.read_waits))
			return reach_fails(reach, PEER_ASK_TIMED_OUT);
	return status == RUSD_OK ? RUSD_OK : reach_fails(reach, reach->stream.error);
}

static Status
talk_to_address(Reach *reach, const struct addrinfo *address, TlsContext *context,
				const ReachTalk *talk)
{
	uint64_t end_ns = reach->deadline_ns;
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	Status status;

	reach->deadline_ns = Min(end_ns, now + (uint64_t) talk->reach_ms * NS_PER_MS);
	status = connect_to(reach, address);
	if (status != RUSD_OK)
		return status;
	status = handshake(reach, context, talk->protocol);
	reach->deadline_ns = end_ns;
	if (status == RUSD_OK)
		status = talk->talk(reach, talk->arg);
	stream_close(&reach->stream);
	close(reach->stream.socket);
	return status;
}

/*
 * Tries the addresses of the URL, one after the other, until talk() returns RUSD_OK.  If no address
 * works, returns the status of the last attempt, and writes the reason to `error`.  Blocks while
 * names are looked up, and timeout_ms begins only after that.  `context` is NULL for a URL without
 * TLS.
 */
static Status
reach_url(const ConfigUrl *url, TlsContext *context, const ReachTalk *talk,
		  char error[PEER_ASK_ERROR_SIZE])
{
	Reach reach = {.url = url, .error = error};
	struct addrinfo *found = config_url_resolve(url, error);
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	uint64_t end = now + (uint64_t) talk->timeout_ms * NS_PER_MS;
	uint32_t left = 0;
	Status status = RUSD_IO;

	for (const struct addrinfo *at = found; at != NULL; at = at->ai_next)
		left++;
	for (const struct addrinfo *at = found; at != NULL && status != RUSD_OK; at = at->ai_next)
	{
		now = clock_os.monotonic_ns(&clock_os);
		reach.deadline_ns = now + (end - Min(now, end)) / left--;
		status = talk_to_address(&reach, at, context, talk);
	}
	resolve_free(found);
	return status;
}

/* ---- talking ---- */

/*
 * Call it in talk().  Sends all bytes.  Returns RUSD_IO if the connection has ended, or if there is
 * no time left.
 */
static Status
reach_send(Reach *reach, const uint8_t *data, size_t length)
{
	while (length > 0)
	{
		ssize_t taken = stream_write(&reach->stream, data, length);

		if (taken > 0)
		{
			data += taken;
			length -= (size_t) taken;
		}
		else if (errno != EAGAIN && errno != EINTR)
			return reach_fails(reach, strerror(errno));
		else if (!wait_for(reach, reach->stream.write_waits))
			return reach_fails(reach, PEER_ASK_TIMED_OUT);
	}
	return RUSD_OK;
}

/*
 * Call it in talk().  Waits for bytes.  Sets *got to 0 if the other side has closed the connection.
 */
static Status
reach_receive(Reach *reach, uint8_t *buffer, size_t max, size_t *got)
{
	/* A server that sends without a pause must not keep the caller busy forever. */
	while (!stop_requested && clock_os.monotonic_ns(&clock_os) < reach->deadline_ns)
	{
		ssize_t length = stream_read(&reach->stream, buffer, max);

		if (length >= 0)
		{
			*got = (size_t) length;
			return RUSD_OK;
		}
		if (errno != EAGAIN && errno != EINTR)
			return reach_fails(reach, strerror(errno));
		if (!reach->stream.pending)
			(void) wait_for(reach, reach->stream.read_waits);
	}
	return reach_fails(reach, PEER_ASK_TIMED_OUT);
}

/* ==== pages ==== */

/*
 * It runs in the startup process and in process compare.
 */

/* The longest answer.  Even the list of 64 members with 16 URLs each is shorter. */
#define ANSWER_BYTES (1024 * 1024)
/*
 * The most time for connecting and the handshake.  It is short, because a machine that is off never
 * answers.
 */
#define REACH_MS 5000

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

/* If the other member refuses, the first line of its answer's body says why. */
Status
peer_response_parse(const char *text, PeerAnswer *answer, char error[PEER_ASK_ERROR_SIZE])
{
	const char *body = strstr(text, "\r\n\r\n");

	if (strncmp(text, "HTTP/1.1 ", 9) != 0 || body == NULL)
	{
		snprintf(error, PEER_ASK_ERROR_SIZE, "connection closed without a response");
		return RUSD_IO;
	}
	body += 4;
	if (strncmp(text + 9, "200 ", 4) != 0)
	{
		snprintf(error, PEER_ASK_ERROR_SIZE, "unexpected response \"%.*s\"",
				 (int) Min(strcspn(body, "\r\n"), 200), body);
		return RUSD_IO;
	}
	answer->cluster_id = find_id(text, body - 4, "\r\nX-Etcd-Cluster-ID:");
	answer->member_id = find_id(text, body - 4, "\r\nX-Server-From:");
	answer->body = body;
	return RUSD_OK;
}

static Status
peer_ask_talk(Reach *reach, void *arg)
{
	char *text = *LARGE_STATIC(char[ANSWER_BYTES]);
	const PeerQuestion *question = arg;
	char authority[CONFIG_URL_SIZE];
	char request[1024];
	int request_length = snprintf(request, sizeof(request),
								  "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n%s"
								  "Content-Length: %zu\r\n\r\n%s",
								  question->path, config_url_authority(reach->url, authority),
								  question->headers, strlen(question->body), question->body);
	size_t length = 0;
	size_t got = 1;
	PeerAnswer answer;
	Status status;

	Check(request_length > 0 && (size_t) request_length < sizeof(request));
	status = reach_send(reach, (const uint8_t *) request, (size_t) request_length);
	/* The other side closes the connection after its answer. */
	while (status == RUSD_OK && got > 0)
	{
		if (length == ANSWER_BYTES - 1)
			return reach_fails(reach, "response is too long");
		status = reach_receive(reach, (uint8_t *) text + length, ANSWER_BYTES - 1 - length, &got);
		length += status == RUSD_OK ? got : 0;
	}
	text[length] = '\0';
	/* etcd often keeps the connection open for seconds after its response. */
	if (status != RUSD_OK && !peer_response_is_complete(text, length))
		return status;
	status = peer_response_parse(text, &answer, reach->error);
	return status == RUSD_OK ? question->take(question->taker, &answer, reach->error) : status;
}

Status
peer_ask(const ConfigUrl *url, TlsContext *context, const PeerQuestion *question, int timeout_ms,
		 char error[PEER_ASK_ERROR_SIZE])
{
	const ReachTalk to_say = {.protocol = "http/1.1",
							  .reach_ms = Max(REACH_MS, question->reach_ms),
							  .timeout_ms = timeout_ms,
							  .talk = peer_ask_talk,
							  .arg = (void *) (uintptr_t) question};

	return reach_url(url, context, &to_say, error);
}

/* ==== calls ==== */

/*
 * Uses the code for links between members (net/link.h), with one message in each direction.  Runs
 * in the startup process.
 */

/* The longest answer.  Even the list of 64 members with 16 URLs each is shorter. */
#define RECEIVE_BYTES (16 * 1024)

typedef struct Calling
{
	const PeerCall *call;
	NetLink *link;
	uint8_t answer[ANSWER_BYTES];
	size_t length; /* length of the answer; 0: none has come */
	bool has_ended;
	int code;
	char text[PEER_ASK_ERROR_SIZE]; /* why the call has ended */
} Calling;

static void
peer_call_on_open(void *arg, const char *path, const NetLinkField *fields, uint32_t count)
{
	(void) arg;
	(void) path;
	(void) fields;
	(void) count;
}

/*
 * The answer fits into the array, because peer_call_talk() has told the link to refuse a longer
 * message.
 */
static void
peer_call_on_message(void *arg, const uint8_t *data, size_t length)
{
	Calling *calling = arg;

	memcpy(calling->answer, data, length);
	calling->length = length;
}

static void
peer_call_on_end(void *arg, int grpc_code, const char *text)
{
	Calling *calling = arg;

	calling->has_ended = true;
	calling->code = grpc_code;
	snprintf(calling->text, sizeof(calling->text), "%s", text);
}

/* Sends the request and receives the answer, until the server has ended the call. */
static Status
exchange(Reach *reach, Calling *calling)
{
	Status status = RUSD_OK;

	if (net_link_put(calling->link, &calling->call->request, 1) != RUSD_OK)
		return reach_fails(reach, "no memory");
	net_link_finish(calling->link);
	while (status == RUSD_OK && !calling->has_ended)
	{
		uint8_t buffer[RECEIVE_BYTES];
		size_t got;
		Bytes output;

		status = net_link_output(calling->link, &output);
		if (status == RUSD_OK && output.length > 0)
		{
			status = reach_send(reach, output.data, output.length);
			net_link_written(calling->link, output.length);
			continue;
		}
		if (status == RUSD_OK)
			status = reach_receive(reach, buffer, sizeof(buffer), &got);
		if (status != RUSD_OK)
			return status;
		if (got == 0)
			return reach_fails(reach, "connection closed without a response");
		if (net_link_receive(calling->link, buffer, got) != RUSD_OK)
			return reach_fails(reach, "response is not gRPC");
	}
	if (status == RUSD_OK && (calling->code != 0 || calling->length == 0))
		return reach_fails(reach, calling->text[0] != '\0' ? calling->text
														   : "request rejected without a reason");
	return status;
}

static Status
peer_call_talk(Reach *reach, void *arg)
{
	Calling *calling = arg;
	const NetLinkHandlers handlers = {.arg = calling,
									  .on_open = peer_call_on_open,
									  .on_message = peer_call_on_message,
									  .on_end = peer_call_on_end};
	const NetLinkField token = {"token", calling->call->token};
	char authority[CONFIG_URL_SIZE];
	Status status;

	calling->length = 0;
	calling->has_ended = false;
	calling->code = 0;
	if (net_link_dial(config_url_authority(reach->url, authority), calling->call->path, &token,
					  *token.value != '\0', &handlers, ANSWER_BYTES, &calling->link) != RUSD_OK)
		return reach_fails(reach, "no memory");
	status = exchange(reach, calling);
	net_link_destroy(calling->link);
	return status;
}

Status
peer_call(const ConfigUrl *url, TlsContext *context, const PeerCall *call, Bytes *answer, int *code,
		  char error[PEER_ASK_ERROR_SIZE])
{
	Calling *calling = LARGE_STATIC(Calling);
	const ReachTalk to_say = {.protocol = "h2",
							  .reach_ms = call->reach_ms,
							  .timeout_ms = call->timeout_ms,
							  .talk = peer_call_talk,
							  .arg = calling};
	Status status;

	calling->call = call;
	calling->code = 0;
	status = reach_url(url, context, &to_say, error);
	*answer = (Bytes){calling->answer, calling->length};
	*code = calling->code;
	return status;
}
