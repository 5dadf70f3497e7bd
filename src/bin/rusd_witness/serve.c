/*
 * serve.c
 *	  A connection of a member: HTTP/2 by net/, and two kinds of requests.
 *
 * Each request is answered from the directory at once, so memory does not grow with the number of
 * clusters.  A disk that hangs keeps all of them waiting.  Then the witness counts as away for all.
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

#define NS_PER_S UINT64_C(1000000000)
/* A member has so much time to make the connection secure. */
#define HANDSHAKE_NS (10 * NS_PER_S)
/* What net/ may take for a connection: far more than some requests of half a kilobyte need. */
#define MEMORY_MAX ((size_t) 256 * 1024)
#define GRPC_INTERNAL 13
#define GRPC_UNIMPLEMENTED 12

struct Client
{
	MemoryBudget budget; /* must be first: a MemoryBudget * is cast to a Client * */
	size_t taken;
	Stream stream;
	bool is_secure; /* the handshake is over, or there is none */
	uint64_t opened_ns;
	uint64_t heard_ns;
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

	if (bytes > MEMORY_MAX - client->taken)
		return false;
	client->taken += bytes;
	return true;
}

static void
client_give_memory(MemoryBudget *budget, size_t bytes)
{
	((Client *) budget)->taken -= bytes;
}

/* ---- requests -------------------------------------------------------------------------------- */

/* All methods have the same answer if the request is not one of a member. */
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
answer(const Client *client, NetCall *call)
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
client_take_events(Client *client)
{
	NetEvent event;

	while (net_session_next(client->net, &event))
		if (event.kind == NET_CALL)
			answer(client, event.call);
}

/* ---- the connection -------------------------------------------------------------------------- */

static bool
begin_talk(Client *client, uint64_t now_ns)
{
	const NetLimits limits = {.message_max = WITNESS_MESSAGE_MAX,
							  .streams_max = 16,
							  .keepalive_interval_ns = 60 * NS_PER_S,
							  .keepalive_timeout_ns = 20 * NS_PER_S,
							  .pings_are_free = true,
							  .http2_only = true,
							  .header_list_max = 16 * 1024};
	const NetMethods methods = {.unknown_method = no_unknown_method};

	client->is_secure = true;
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
	client->opened_ns = client->heard_ns = now_ns;
	stream_plain(&client->stream, socket);
	if (context == NULL)
		is_open = begin_talk(client, now_ns);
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
client_heard_ns(const Client *client)
{
	return client->heard_ns;
}

static short
events_for(int waits)
{
	return (short) (((waits & STREAM_READABLE) != 0 ? POLLIN : 0) |
					((waits & STREAM_WRITABLE) != 0 ? POLLOUT : 0));
}

struct pollfd
client_waits(const Client *client)
{
	bool writes = client->output_begin < client->output_end;

	return (struct pollfd){
		.fd = client->stream.socket,
		.events = events_for(writes ? client->stream.write_waits : client->stream.read_waits)};
}

/* Returns false if the connection is lost.  What the socket does not take stays in `output`. */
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
			client_take_events(client);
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

/* A member that does not read its answers is not heard. */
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
		client->heard_ns = now_ns;
		if (net_session_receive(client->net, input, (size_t) length, now_ns) != RUSD_OK)
		{
			(void) write_output(client);
			return false;
		}
		client_take_events(client);
		if (!write_output(client))
			return false;
	}
	return true;
}

bool
client_serve(Client *client, uint64_t now_ns)
{
	if (!client->is_secure)
	{
		Status status = stream_handshake(&client->stream);

		if (status == RUSD_AGAIN)
			return now_ns < client->opened_ns + HANDSHAKE_NS;
		if (status == RUSD_INVALID)
			fprintf(stderr, "rusd_witness: a connection was refused: %s\n", client->stream.error);
		if (status != RUSD_OK || !begin_talk(client, now_ns))
			return false;
	}
	(void) net_session_timers(client->net, now_ns);
	return write_output(client) && client_read_input(client, now_ns) &&
		   !net_session_is_done(client->net);
}
