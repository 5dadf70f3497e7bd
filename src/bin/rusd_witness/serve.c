/*
 * serve.c
 *	  Serves a member's connection: HTTP/2 through net/, with two request types.
 *
 * Each request is served synchronously from the data directory, so memory does not grow with the
 * number of clusters.  A stalled disk makes the witness unreachable for all of them.
 *
 * src/bin/rusd_witness/serve.c
 */
#include "rusd_fe.h"

#include <sys/socket.h>
#include <unistd.h>

#include "network/net/net.h"
#include "network/tls/stream.h"
#include "replication/witness/wire.h"
#include "serve.h"

/* Timeout of the TLS handshake. */
#define HANDSHAKE_TIMEOUT_NS (10 * NS_PER_S)
/* Memory limit of net/ per connection, ample for a few requests of 512 bytes. */
#define MEMORY_MAX ((size_t) 256 * 1024)

struct Client
{
	MemoryBudget budget; /* must be first: a MemoryBudget * is cast to a Client * */
	size_t memory_used;
	Stream stream;
	bool is_established; /* the handshake is complete, or there is none */
	uint64_t opened_ns;
	uint64_t last_input_ns;
	NetSession *net;
	int directory;
	uint8_t output[4096];
	size_t output_begin;
	size_t output_end;
};

/* ---- memory ---------------------------------------------------------------------------------- */

static bool
client_take_memory(MemoryBudget *budget, size_t bytes)
{
	Client *client = (Client *) budget;

	if (bytes > MEMORY_MAX - client->memory_used)
		return false;
	client->memory_used += bytes;
	return true;
}

static void
client_give_memory(MemoryBudget *budget, size_t bytes)
{
	((Client *) budget)->memory_used -= bytes;
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Unknown methods get no error of their own: handle_request() rejects them all alike. */
static const char *
no_unknown_method(void *arg, const char *path, char *buffer, size_t size)
{
	(void) arg;
	(void) path;
	(void) buffer;
	(void) size;
	return NULL;
}

static void
handle_request(const Client *client, NetCall *call)
{
	uint8_t message[WITNESS_MESSAGE_MAX];
	WitnessRequest request;
	WitnessReply reply;
	Status status;

	if (witness_request_read(call->path, call->message, &request) != RUSD_OK)
	{
		net_call_fail(call, GRPC_UNIMPLEMENTED,
					  "rusd_witness only serves requests for witness records");
		return;
	}
	status = witness_store_serve(client->directory, &request, &reply);
	if (status == RUSD_OK)
	{
		net_call_reply_bytes(call, message, witness_reply_write(&reply, &request, message));
		return;
	}
	fprintf(stderr, "rusd_witness: the record %s cannot be %s: %s\n", request.name,
			request.replaces ? "replaced" : "read",
			status == RUSD_IO ? strerror(errno) : status_text(status));
	net_call_fail(call, GRPC_INTERNAL, "the witness cannot use its directory");
}

static void
handle_events(Client *client)
{
	NetEvent event;

	while (net_session_next(client->net, &event))
		if (event.kind == NET_CALL)
			handle_request(client, event.call);
}

/* ---- the connection -------------------------------------------------------------------------- */

static bool
start_http2(Client *client, uint64_t now_ns)
{
	const NetLimits limits = {.message_max = WITNESS_MESSAGE_MAX,
							  .streams_max = 16,
							  .keepalive_interval_ns = 60 * NS_PER_S,
							  .keepalive_timeout_ns = 20 * NS_PER_S,
							  .pings_are_free = true,
							  .http2_only = true,
							  .header_list_max = 16 * 1024};
	const NetMethods methods = {.unknown_method = no_unknown_method};

	client->is_established = true;
	return net_session_create(&limits, &methods, &client->budget, now_ns, &client->net) == RUSD_OK;
}

Client *
client_open(int socket, TlsContext *context, int directory, uint64_t now_ns)
{
	Client *client = calloc(1, sizeof(*client));
	bool is_open = false;

	if (client == NULL)
	{
		close(socket);
		return NULL;
	}
	client->budget = (MemoryBudget){.take = client_take_memory, .give = client_give_memory};
	client->directory = directory;
	client->opened_ns = client->last_input_ns = now_ns;
	stream_plain(&client->stream, socket);
	if (context == NULL)
		is_open = start_http2(client, now_ns);
	else
		is_open = tls_accept(&client->stream, context, socket, "", 0) == RUSD_OK;
	if (is_open)
		return client;
	client_close(client);
	return NULL;
}

void
client_close(Client *client)
{
	NetEvent event;

	if (client->net != NULL)
	{
		net_session_close(client->net);
		while (net_session_next(client->net, &event))
			;
		net_session_destroy(client->net);
	}
	stream_close(&client->stream);
	close(client->stream.socket);
	free(client);
}

uint64_t
client_last_input_ns(const Client *client)
{
	return client->last_input_ns;
}

static short
to_poll_events(int waits)
{
	return (short) (((waits & STREAM_READABLE) != 0 ? POLLIN : 0) |
					((waits & STREAM_WRITABLE) != 0 ? POLLOUT : 0));
}

struct pollfd
client_pollfd(const Client *client)
{
	bool has_output = client->output_begin < client->output_end;

	return (struct pollfd){.fd = client->stream.socket,
						   .events = to_poll_events(has_output ? client->stream.write_waits
															   : client->stream.read_waits)};
}

/* Returns false if the connection is lost.  Unsent bytes stay in `output`. */
static bool
write_output(Client *client)
{
	for (;;)
	{
		ssize_t sent;

		if (client->output_begin == client->output_end)
		{
			client->output_begin = 0;
			client->output_end =
				net_session_send(client->net, client->output, sizeof(client->output));
			handle_events(client);
			if (client->output_end == 0)
				return true;
		}
		sent = stream_write(&client->stream, client->output + client->output_begin,
							client->output_end - client->output_begin);
		if (sent < 0)
			return errno == EAGAIN || errno == EINTR;
		client->output_begin += (size_t) sent;
	}
}

/* Backpressure: reads nothing while output is pending. */
static bool
client_read_input(Client *client, uint64_t now_ns)
{
	while (client->output_begin == client->output_end)
	{
		uint8_t input[4096];
		ssize_t length = stream_read(&client->stream, input, sizeof(input));

		if (length < 0)
			return errno == EAGAIN || errno == EINTR;
		if (length == 0)
			return false;
		client->last_input_ns = now_ns;
		if (net_session_receive(client->net, input, (size_t) length, now_ns) != RUSD_OK)
		{
			(void) write_output(client);
			return false;
		}
		handle_events(client);
		if (!write_output(client))
			return false;
	}
	return true;
}

bool
client_serve(Client *client, uint64_t now_ns)
{
	if (!client->is_established)
	{
		Status status = stream_handshake(&client->stream);

		if (status == RUSD_AGAIN)
			return now_ns < client->opened_ns + HANDSHAKE_TIMEOUT_NS;
		if (status == RUSD_INVALID)
			fprintf(stderr, "rusd_witness: a connection was refused: %s\n", client->stream.error);
		if (status != RUSD_OK || !start_http2(client, now_ns))
			return false;
	}
	/* Input comes first: after a disk stall, the response to a keepalive ping may be waiting. */
	if (!write_output(client) || !client_read_input(client, now_ns))
		return false;
	(void) net_session_timers(client->net, now_ns);
	return write_output(client) && !net_session_is_done(client->net);
}
