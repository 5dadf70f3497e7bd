/*
 * relay.c
 *	  The metrics relay, which terminates the connections of --listen-metrics-urls.
 *
 * That port needs no credentials, so the process that parses its input has no shared memory
 * [session-12].  Probes must still read the store.  So each connection also has an ordinary backend,
 * behind a socket pair:
 *
 * 		client  -- TLS, HTTP -->  relay  -- PageRequest -->  backend
 * 				<--------------          <-- HTTP/1.1 -----
 *
 * The backend holds the connection's slot and its response, so limits, shutdown and termination
 * work as on the client port.  The relay streams large responses, and needs no memory for them.
 *
 * src/backend/api/session/relay.c
 */
#include "rusd.h"

#include <poll.h>
#include <sys/resource.h>
#include <unistd.h>

#include "api/front/front.h"
#include "base/ipc/area.h"
#include "base/utils/log.h"
#include "base/utils/socket.h"
#include "network/tls/contexts.h"
#include "relayhooks.h"
#include "session_int.h"

#define RELAY_REQUEST_BYTES (32 * 1024)
#define RELAY_WRITES_PER_TURN 16
#define RELAY_ARRIVALS_PER_TURN 64
/* For the channel, the server log, a TLS update and an arriving connection. */
#define RELAY_SPARE_FILES 32
#define RELAY_LINGER_NS ((uint64_t) 500 * NS_PER_MS)
/* Without its backend, a connection counts against no limit.  It gets this long for its output. */
#define RELAY_ORPHAN_NS ((uint64_t) 5000 * NS_PER_MS)

typedef struct Relayed
{
	RelayMemory memory;
	SessionPhase phase;
	Connection connection;
	Stream stream;
	NetSession *net;
	uint64_t deadline_ns; /* of the phase */
	uint64_t due_ns;
	uint64_t active_ns; /* its arrival or last turn */
	int client_waits;
	uint32_t tls_version; /* whose CRLs have admitted the client */
	bool is_input_over;
	bool is_orphan;                       /* the backend has closed its side */
	NetHttp *requests[RELAY_STREAMS_MAX]; /* not sent to the backend yet, oldest first */
	uint32_t request_count;
	RelayResponse response;
	size_t sent, filled; /* of `output` */
	uint8_t output[RELAY_BUFFER_BYTES];
} Relayed;

static struct
{
	uint32_t tls_version;
	Relayed **all;
	struct pollfd *polled; /* the client and the backend of each connection, then the channel */
	size_t count, capacity;
	uint64_t count_max; /* by the limit on open files */
} relay;

/* ---- responses ---- */

/*
 * Passes the response to net once it is complete or fills the buffer.  The backend's net has written
 * the status line, Date, Content-Length and perhaps Connection, and then the page's own headers.
 */
static void
relay_respond(Relayed *relayed)
{
	static const char closes[] = "Connection: close\r\n";
	RelayResponse *response = &relayed->response;
	char *blank = strstr(response->text, "\r\n\r\n");
	const char *headers;
	int status, used = 0;
	size_t length;

	if (blank == NULL)
		return;
	Check(sscanf(response->text, "HTTP/1.1 %d %*[^\n] Date: %*[^\n] Content-Length: %zu%n", &status,
				 &length, &used) == 2);
	response->start = (size_t) (blank + 4 - response->text);
	response->unread = length - (response->end - response->start);
	if (response->unread > 0 && response->end < sizeof(response->text) - 1)
		return;
	response->is_awaited = false;
	blank[2] = '\0';
	headers = response->text + used + 2;
	if (strncmp(headers, closes, strlen(closes)) == 0)
	{
		headers += strlen(closes);
		net_session_drain(relayed->net);
	}
	if (response->http == NULL)
		return;
	response->is_streaming = response->unread > 0;
	if (response->is_streaming)
		net_http_reply_pieces(response->http, status, headers, &response->source);
	else
		net_http_reply(response->http, status, headers,
					   (Bytes){(const uint8_t *) response->text + response->start, length});
}

static bool
relay_is_idle(const RelayResponse *response)
{
	return !response->is_awaited && !response->is_streaming && response->unread == 0;
}

/* Returns false if the backend has ended within a response. */
static bool
relay_read_backend(Relayed *relayed)
{
	RelayResponse *response = &relayed->response;
	ssize_t got;

	if (response->is_streaming && response->is_starved && response->http != NULL)
		net_http_resume(response->http);
	response->is_starved = false;
	if (response->is_streaming || relay_is_idle(response))
		return true;
	/* After HEAD or a reset stream, the rest of the body is discarded. */
	if (!response->is_awaited)
		response->end = 0;
	got = recv(response->backend, response->text + response->end,
			   sizeof(response->text) - 1 - response->end, 0);
	if (got <= 0)
		return relay_must_wait(got);
	response->end += (size_t) got;
	response->text[response->end] = '\0';
	if (response->is_awaited)
		relay_respond(relayed);
	else
		response->unread -= (size_t) got;
	return true;
}

/* ---- requests ---- */

static void
relay_dequeue(Relayed *relayed, const NetHttp *http)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < relayed->request_count; i++)
		if (relayed->requests[i] != http)
			relayed->requests[kept++] = relayed->requests[i];
	relayed->request_count = kept;
}

/* Returns false if there were no events. */
static bool
relay_take_events(Relayed *relayed)
{
	NetEvent event;
	bool any = false;

	for (; net_session_next(relayed->net, &event); any = true)
	{
		if (event.kind == NET_HTTP_CLOSED)
		{
			relay_dequeue(relayed, event.http);
			if (relayed->response.http == event.http)
				relayed->response.http = NULL;
		}
		if (event.kind != NET_HTTP || front_refuse_origin(event.http) ||
			front_redirect(event.http, false))
			continue;
		if (relayed->request_count < RELAY_STREAMS_MAX)
			relayed->requests[relayed->request_count++] = event.http;
		else
			net_http_reply(event.http, 503, NULL, (Bytes){NULL, 0});
	}
	return any;
}

static bool
relay_write_backend(Relayed *relayed)
{
	RelayResponse *response = &relayed->response;
	PageRequest request;

	if (relayed->request_count == 0 || !relay_is_idle(response))
		return true;
	response->http = relayed->requests[0];
	response->is_awaited = true;
	response->end = 0;
	relay_dequeue(relayed, response->http);
	request = page_request_of(response->http);
	/* A backend that has gone is noticed by the next read. */
	return send(response->backend, &request, sizeof(request), MSG_NOSIGNAL) == sizeof(request) ||
		   errno == EPIPE;
}

/* ---- the client ---- */

static bool
relay_wants_input(const Relayed *relayed)
{
	return !relayed->is_input_over && relayed->sent == relayed->filled &&
		   net_session_wants_read(relayed->net);
}

static bool
relay_read_client(Relayed *relayed, uint64_t now_ns)
{
	uint8_t input[RELAY_BUFFER_BYTES];
	ssize_t got;
	Status status;

	if (!relay_wants_input(relayed))
		return true;
	got = stream_read(&relayed->stream, input, sizeof(input));
	relayed->is_input_over = got == 0;
	if (got <= 0)
		return got == 0 ? !net_session_eof(relayed->net) : relay_must_wait(got);
	status = net_session_receive(relayed->net, input, (size_t) got, now_ns);
	(void) relay_take_events(relayed);
	relayed->is_input_over = status == RUSD_END;
	return status == RUSD_OK || status == RUSD_END;
}

/* Returns false if the connection is lost or done. */
static bool
relay_write_client(Relayed *relayed)
{
	for (int i = 0; i < RELAY_WRITES_PER_TURN; i++)
	{
		ssize_t written;

		while (relayed->sent == relayed->filled)
		{
			relayed->sent = 0;
			relayed->filled =
				net_session_send(relayed->net, relayed->output, sizeof(relayed->output));
			if (!relay_take_events(relayed) && relayed->filled == 0)
				return !net_session_is_done(relayed->net);
		}
		written = stream_write(&relayed->stream, relayed->output + relayed->sent,
							   relayed->filled - relayed->sent);
		if (written < 0 && !relay_must_wait(written))
			return false;
		if (written < 0)
			break;
		relayed->sent += (size_t) written;
	}
	relayed->client_waits = relayed->stream.write_waits;
	return true;
}

/* ---- phases: each returns false when it is over ---- */

static bool
relay_handshake(Relayed *relayed, uint64_t now_ns)
{
	NetLimits limits;
	uint8_t outcome = HANDSHAKE_PLAIN;

	if (relayed->connection.transport != TRANSPORT_PLAIN)
	{
		outcome = (uint8_t) handshake_advance(&relayed->connection, &relayed->stream,
											  relayed->deadline_ns);
		relayed->client_waits = relayed->stream.read_waits;
		if (outcome == HANDSHAKE_WAITS)
			return true;
		(void) send(relayed->response.backend, &outcome, 1, MSG_NOSIGNAL);
	}
	if (!handshake_has_succeeded(outcome))
		return false;
	limits = session_net_limits(SERVES_HTTP, &relayed->stream);
	limits.message_max = limits.body_max = limits.header_list_max = RELAY_REQUEST_BYTES;
	limits.streams_max = Min(limits.streams_max, RELAY_STREAMS_MAX);
	relayed->phase = SESSION_SERVES;
	relayed->deadline_ns = UINT64_MAX;
	return net_session_create(&limits, &(NetMethods){0}, &relayed->memory.budget, now_ns,
							  &relayed->net) == RUSD_OK;
}

/* [session-15] */
static bool
relay_is_revoked(Relayed *relayed)
{
	uint8_t serials[SERIALS_BYTES];

	if (relayed->tls_version == relay.tls_version)
		return false;
	relayed->tls_version = relay.tls_version;
	stream_peer_serials(&relayed->stream, serials, sizeof(serials));
	if (!tls_context_revokes(tls_contexts_get(TLS_CLIENTS), (Bytes){serials, sizeof(serials)}))
		return false;
	session_log_revoked(relayed->connection.peer);
	return true;
}

static bool
relay_serve(Relayed *relayed, uint64_t now_ns)
{
	relayed->client_waits = 0;
	if (now_ns >= relayed->deadline_ns || relay_is_revoked(relayed) ||
		!relay_read_client(relayed, now_ns) || !relay_read_backend(relayed))
		return false;
	relayed->due_ns = net_session_timers(relayed->net, now_ns);
	if (!relay_write_client(relayed) || !relay_write_backend(relayed))
		return false;
	if (relay_wants_input(relayed))
	{
		relayed->client_waits |= relayed->stream.read_waits;
		if (relayed->stream.pending)
			relayed->due_ns = 0;
	}
	return true;
}

static void
relay_end(Relayed *relayed, uint64_t now_ns)
{
	if (relayed->net != NULL)
	{
		net_session_close(relayed->net);
		(void) relay_take_events(relayed);
		net_session_destroy(relayed->net);
	}
	stream_shutdown(&relayed->stream);
	stream_close(&relayed->stream);
	relayed->phase = SESSION_LINGERS;
	/* A connection that was not admitted must cost nothing. */
	relayed->deadline_ns = relayed->is_orphan ? now_ns : now_ns + RELAY_LINGER_NS;
}

/* Closing a socket with unread input would reset the connection, and lose the last output. */
static bool
relay_linger(Relayed *relayed, uint64_t now_ns)
{
	ssize_t got = recv(relayed->connection.socket, relayed->output, sizeof(relayed->output), 0);

	relayed->client_waits = STREAM_READABLE;
	relayed->due_ns = UINT64_MAX;
	return (got > 0 || relay_must_wait(got)) && now_ns < relayed->deadline_ns;
}

static bool
relay_turn(Relayed *relayed, const struct pollfd polled[2], uint64_t now_ns)
{
	bool is_open =
		(polled[0].revents & (POLLERR | POLLHUP)) == 0 || relayed->phase != SESSION_SERVES;

	relayed->due_ns = UINT64_MAX;
	relayed->active_ns = now_ns;
	if ((polled[1].revents & ~POLLIN) != 0 && !relayed->is_orphan)
	{
		relayed->is_orphan = true;
		relayed->deadline_ns = Min(relayed->deadline_ns, now_ns + RELAY_ORPHAN_NS);
		if (relayed->phase == SESSION_SERVES)
			net_session_drain(relayed->net);
		else
			is_open = now_ns >= relayed->deadline_ns; /* to log the timeout */
	}
	if (is_open && relayed->phase == SESSION_HANDSHAKE)
		is_open = relay_handshake(relayed, now_ns);
	if (is_open && relayed->phase == SESSION_SERVES)
		is_open = relay_serve(relayed, now_ns);
	if (!is_open && relayed->phase != SESSION_LINGERS)
		relay_end(relayed, now_ns);
	return relayed->phase != SESSION_LINGERS || relay_linger(relayed, now_ns);
}

/* ---- the process ---- */

/* The postmaster replaces a relay that exits. */
static void *
relay_resize(void *memory, size_t bytes)
{
	memory = realloc(memory, bytes);
	if (memory != NULL)
		return memory;
	log_error("the metrics relay is out of memory: exiting");
	_exit(1);
}

static void
relay_reserve(void)
{
	if (relay.count < relay.capacity)
		return;
	relay.capacity = 2 * relay.capacity + 16;
	relay.all = relay_resize(relay.all, relay.capacity * sizeof(*relay.all));
	relay.polled = relay_resize(relay.polled, (2 * relay.capacity + 1) * sizeof(*relay.polled));
}

static void
relay_free(Relayed *relayed)
{
	close(relayed->connection.socket);
	close(relayed->response.backend);
	free(relayed);
}

/* Idle connections must not use up the descriptors that a probe needs. */
static void
relay_evict(uint64_t now_ns)
{
	Relayed **idlest = relay.all;

	for (size_t i = 1; i < relay.count; i++)
		if (relay.all[i]->active_ns < (*idlest)->active_ns)
			idlest = &relay.all[i];
	log_warn("closing the least recently used metrics connection: raise the limit on open files",
			 LOG_TEXT("remote-addr", (*idlest)->connection.peer));
	if ((*idlest)->phase != SESSION_LINGERS)
		relay_end(*idlest, now_ns);
	relay_free(*idlest);
	*idlest = relay.all[--relay.count];
}

static void
relay_add(const RelayMessage *message, int client, int backend)
{
	Relayed *relayed = memset(relay_resize(NULL, sizeof(Relayed)), 0, sizeof(Relayed));
	Line line;

	relayed->active_ns = clock_os.monotonic_ns(&clock_os);
	if (relay.count >= relay.count_max)
		relay_evict(relayed->active_ns);
	relay_memory_init(&relayed->memory);
	relayed->phase = SESSION_HANDSHAKE;
	relayed->tls_version = relay.tls_version;
	relayed->deadline_ns = message->sent_ns + TLS_HANDSHAKE_NS;
	relayed->connection = message->connection;
	relayed->connection.socket = client;
	relay_response_init(&relayed->response, backend);
	line_set_up(&line, client);
	line_limit_output(&line, RELAY_BUFFER_BYTES);
	stream_plain(&relayed->stream, client);
	relay.all[relay.count++] = relayed;
	relay_reserve();
}

/* Returns false if the channel is empty. */
static bool
relay_receive(int channel)
{
	RelayMessage message;
	int descriptors[SOCKET_FDS_MAX], count;

	if (socket_receive_fds(channel, &message, sizeof(message), descriptors, &count) <= 0)
		return false;
	if (!message.is_tls_update && count == 2)
	{
		relay_add(&message, descriptors[0], descriptors[1]);
		return true;
	}
	if (!message.is_tls_update)
		log_warn("could not serve a connection: too many open files",
				 LOG_TEXT("remote-addr", message.connection.peer));
	/* An update may be left over from the previous relay. */
	else if (message.tls_version > relay.tls_version)
	{
		/* Stale CRLs would admit revoked certificates.  A new relay inherits the current ones. */
		if (count == 0 || !tls_contexts_import(TLS_CLIENTS, descriptors[0]))
			_exit(1);
		relay.tls_version = message.tls_version;
		for (size_t i = 0; i < relay.count; i++)
			relay.all[i]->due_ns = 0;
	}
	if (count > 0)
		close(descriptors[0]);
	return true;
}

static void
relay_sleep(int channel)
{
	uint64_t due_ns = UINT64_MAX;

	for (size_t i = 0; i < relay.count; i++)
	{
		Relayed *relayed = relay.all[i];
		const RelayResponse *response = &relayed->response;
		bool reads = relayed->phase == SESSION_SERVES &&
					 (response->is_streaming ? response->is_starved : !relay_is_idle(response));

		relay.polled[2 * i] = (struct pollfd){
			.fd = relayed->connection.socket,
			.events = ((relayed->client_waits & STREAM_READABLE) != 0 ? POLLIN : 0) |
					  ((relayed->client_waits & STREAM_WRITABLE) != 0 ? POLLOUT : 0)};
		relay.polled[2 * i + 1] =
			(struct pollfd){.fd = reads || !relayed->is_orphan ? response->backend : -1,
							.events = reads ? POLLIN | POLLRDHUP : POLLRDHUP};
		relayed->due_ns = Min(relayed->due_ns, relayed->deadline_ns);
		due_ns = Min(due_ns, relayed->due_ns);
	}
	relay.polled[2 * relay.count] = (struct pollfd){.fd = channel, .events = POLLIN};
	Check(poll(relay.polled, 2 * relay.count + 1,
			   session_sleep_ms(due_ns, clock_os.monotonic_ns(&clock_os))) >= 0 ||
		  errno == EINTR);
}

does_not_return void
session_main_relay(int channel, uint32_t tls_version)
{
	struct rlimit files = {.rlim_cur = RLIM_INFINITY};

	(void) getrlimit(RLIMIT_NOFILE, &files);
	relay.count_max = (Max(files.rlim_cur, RELAY_SPARE_FILES + 2) - RELAY_SPARE_FILES) / 2;
	relay.tls_version = tls_version;
	relay_reserve();
	for (;;)
	{
		size_t kept = 0;
		uint64_t now_ns;

		relay_sleep(channel);
		now_ns = clock_os.monotonic_ns(&clock_os);
		for (size_t i = 0; i < relay.count; i++)
		{
			Relayed *relayed = relay.all[i];
			const struct pollfd *polled = &relay.polled[2 * i];
			bool has_work =
				polled[0].revents != 0 || polled[1].revents != 0 || relayed->due_ns <= now_ns;

			if (!has_work || relay_turn(relayed, polled, now_ns))
				relay.all[kept++] = relayed;
			else
				relay_free(relayed);
		}
		relay.count = kept;
		for (int i = 0; i < RELAY_ARRIVALS_PER_TURN && relay_receive(channel); i++)
			continue;
	}
}
