/*
 * client.c
 *	  gRPC calls with protobuf messages on one connection, with deadlines and keepalive pings.
 *
 * net/link.c implements HTTP/2 and gRPC framing.  Every wait has a deadline, so a slow server
 * cannot keep a command beyond its timeout.  While the command is busy or blocked, a background thread
 * answers the server's pings [ctl-21].
 *
 * src/bin/rusdctl/client.c
 */
#include "rusd_fe.h"

#include "base/port/forbidden.h"
#include "base/port/thread.h"
#include "network/net/grpc_frame.h"
#include "rpc.h"

#define DEADLINE_EXCEEDED "context deadline exceeded" /* Go's text, which scripts may match */
/* As in etcdctl.  etcd closes the connection of a client that pings more often than every 5 s. */
#define KEEPALIVE_MIN_NS 10000000000
#define NEVER (INT64_MAX / 2)      /* a duration that can be added to a time */
#define BACKGROUND_INTERVAL_MS 100 /* far below any useful --grpc-keepalive-timeout */
#define BACKGROUND_READS_MAX 256   /* per interval, so that no server can keep the mutex locked */

struct Client
{
	Connection connection;
	NetLink *link;
	const ConnectOptions *options;
	char *token; /* may be NULL */
	void *owner;
	bool has_received;
	bool wants_whole_history;
	int64_t keepalive_due; /* when to send a ping, or to give up on the last one */
	bool is_pinged;        /* nothing has arrived since that ping */
	int lost;              /* GRPC_OK, or the status of all calls; connection.error has its text */
	pthread_mutex_t mutex; /* recursive; see LOCKED() */
	bool has_news;         /* the background thread has received something since client_wait() */
	Client *next;          /* in `clients` */
};

struct Rpc
{
	Client *client;
	const RpcMethod *method;
	LinkCall *call;
	int64_t deadline; /* INT64_MAX if there is none */
};

/* The established connections.  The background thread holds this mutex whenever it is awake. */
static Client *clients;
static pthread_mutex_t clients_mutex = PTHREAD_MUTEX_INITIALIZER;

static void
unlock_scope(pthread_mutex_t **mutex)
{
	pthread_mutex_unlock(*mutex);
}

/* Keeps the background thread away until the end of the block. */
#define LOCKED(mutex)                                                                              \
	[[gnu::cleanup(unlock_scope), maybe_unused]] pthread_mutex_t *locked = (mutex);                \
	pthread_mutex_lock(locked)

/* ==== the connection ==== */

static void
restart_keepalive(Client *c)
{
	int64_t interval = c->options->keepalive_time;

	c->is_pinged = false;
	c->keepalive_due =
		client_now() + (interval > 0 ? Min(Max(interval, KEEPALIVE_MIN_NS), NEVER) : NEVER);
}

/* Records why outbound_exchange() has failed. */
static void
lose_connection(Client *c, Status status)
{
	Connection *conn = &c->connection;

	c->lost = status == RUSD_INVALID ? GRPC_INTERNAL : GRPC_UNAVAILABLE;
	if (status == RUSD_INVALID)
		connection_fail(conn, "%s does not speak HTTP/2%s", conn->authority,
						conn->tls ? "" : " without TLS");
	else if (!conn->tls || c->has_received)
		connection_fail(conn, "connection to %s lost: %s", conn->authority, conn->stream.error);
	/* A TLS 1.3 server checks our certificate after the handshake, and its alert may get lost. */
	else
		connection_fail(conn, "connection to %s closed before the server responded: %s; it %s",
						conn->authority, conn->stream.error,
						*c->options->cert != '\0'
							? "may not accept the certificate of --cert"
							: "may require a client certificate (--cert, --key)");
}

/* Sends a ping to a silent server, or gives up if that was already done. */
static void
keepalive_expired(Client *c)
{
	if (c->is_pinged)
	{
		c->lost = GRPC_UNAVAILABLE;
		connection_fail(&c->connection, "%s stopped responding", c->connection.authority);
		return;
	}
	net_link_ping(c->link, 0);
	c->is_pinged = true;
	c->keepalive_due = client_now() + Min(Max(c->options->keepalive_timeout, 0), NEVER);
}

/* Returns whether something has arrived. */
static bool
client_exchange(Client *c, struct pollfd *others, size_t other_count, int64_t deadline)
{
	while (c->lost == GRPC_OK)
	{
		const OutboundWait wait = {.deadline = Min(deadline, c->keepalive_due),
								   .others = others,
								   .other_count = other_count};
		Status status = outbound_exchange(&c->connection.stream, c->link, &wait);

		if (status == RUSD_TIMEOUT && c->keepalive_due < deadline)
		{
			keepalive_expired(c);
			continue;
		}
		if (status == RUSD_OK)
		{
			c->has_received = true;
			restart_keepalive(c);
			if (net_link_is_closed(c->link))
			{
				c->lost = GRPC_UNAVAILABLE;
				connection_fail(&c->connection, "connection to %s closed by the server",
								c->connection.authority);
			}
		}
		else if (status != RUSD_TIMEOUT && status != RUSD_STOPPED)
			lose_connection(c, status);
		return status == RUSD_OK;
	}
	return false;
}

void
client_wait(Client *c, struct pollfd *others, size_t other_count, int64_t deadline)
{
	LOCKED(&c->mutex);

	(void) client_exchange(c, others, other_count, c->has_news ? 0 : deadline);
	c->has_news = false;
	/* If poll() fails, nothing counts as ready, and the caller calls again. */
	if (other_count > 0 && poll(others, other_count, 0) < 0)
		for (size_t i = 0; i < other_count; i++)
			others[i].revents = 0;
}

bool
client_is_lost(Client *c)
{
	LOCKED(&c->mutex);

	client_wait(c, NULL, 0, 0);
	return c->lost != GRPC_OK;
}

/* Responses only wait in their calls, where flow control limits them. */
static void *
background_main(void *)
{
	for (;;)
	{
		(void) poll(NULL, 0, BACKGROUND_INTERVAL_MS);
		LOCKED(&clients_mutex);

		for (Client *c = clients; c != NULL; c = c->next)
		{
			if (pthread_mutex_trylock(&c->mutex) != 0)
				continue;
			for (int i = 0; i < BACKGROUND_READS_MAX && client_exchange(c, NULL, 0, 0); i++)
				c->has_news = true;
			pthread_mutex_unlock(&c->mutex);
		}
	}
	return NULL;
}

static void
background_pause(void)
{
	pthread_mutex_lock(&clients_mutex);
}

static void
background_resume(void)
{
	pthread_mutex_unlock(&clients_mutex);
}

/*
 * The thread must not be inside OpenSSL during fork() or exit().  Children get no thread.  At a PID
 * limit there is none either, and pings are answered only in client_wait().
 */
static void
background_start(void)
{
	static Thread thread;

	forbidden_calls_hide();
	if (pthread_atfork(background_pause, background_resume, background_resume) == 0 &&
		atexit(client_hand_over) == 0)
		(void) !thread_start(&thread, 1 << 20, 0, background_main, NULL);
}

void
client_hand_over(void)
{
	LOCKED(&clients_mutex);

	clients = NULL;
}

static void
client_register(Client *c)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, background_start);
	LOCKED(&clients_mutex);
	c->next = clients;
	clients = c;
}

static void
client_unregister(const Client *c)
{
	LOCKED(&clients_mutex);

	for (Client **at = &clients; *at != NULL; at = &(*at)->next)
		if (*at == c)
		{
			*at = c->next;
			break;
		}
}

/*
 * Waits for the server's first frame.  The kernel accepts connections even for a stopped process,
 * and a load balancer even if all of its servers are down.
 */
static bool
start_http2(Client *c, int64_t deadline)
{
	Connection *conn = &c->connection;

	c->has_received = false;
	restart_keepalive(c);
	if (net_link_connect(conn->authority, conn->tls,
						 c->options->response_max != 0 ? c->options->response_max : INT32_MAX,
						 &c->link) != RUSD_OK)
		return connection_fail(conn, "out of memory");
	while (!net_link_is_established(c->link) && c->lost == GRPC_OK && client_now() < deadline)
		client_wait(c, NULL, 0, deadline);
	if (net_link_is_established(c->link))
		return true;
	net_link_destroy(c->link);
	c->link = NULL;
	/* With TLS, the server may have rejected our certificate, and would do so again. */
	conn->is_transient = c->lost == GRPC_OK || (c->lost == GRPC_UNAVAILABLE && !conn->tls);
	if (c->lost == GRPC_OK)
		connection_fail(conn, "%s accepts the connection but does not respond", conn->authority);
	return false;
}

Client *
client_open(const char *endpoint, ConnectOptions *options, int64_t timeout_ns, bool *is_transient,
			bool *wrong_protocol, char **error)
{
	int64_t deadline = client_now() + timeout_ns;
	Client *c = calloc(1, sizeof(*c));
	Connection *conn;

	*error = NULL;
	*is_transient = *wrong_protocol = false;
	if (c == NULL)
		return NULL;
	c->options = options;
	c->mutex = (pthread_mutex_t) PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;
	conn = &c->connection;
	if (!connection_resolve(conn, endpoint, options->tls, deadline))
		*error = error_text("%s", conn->error);
	for (const struct addrinfo *at = conn->addresses; at != NULL; at = at->ai_next)
	{
		int64_t end = outbound_address_deadline(at, deadline);
		bool is_open = connection_open(conn, at, options, "h2", end);

		c->lost = GRPC_OK;
		if (is_open && start_http2(c, end))
		{
			free(*error);
			*error = NULL;
			*is_transient = false;
			client_register(c);
			return c;
		}
		*wrong_protocol |= is_open ? c->lost != GRPC_OK : conn->connect_errno == 0;
		/* Keep a permanent error, such as a wrong certificate, because it says more. */
		if (*error == NULL || *is_transient)
		{
			free(*error);
			*error = error_text("%s", conn->error);
			*is_transient = conn->is_transient;
		}
	}
	client_close(c);
	return NULL;
}

void
client_close(Client *c)
{
	if (c == NULL)
		return;
	client_unregister(c);
	if (c->link != NULL)
	{
		/* Sends pending cancellations, as far as the socket takes them at once. */
		if (c->lost == GRPC_OK)
			(void) outbound_flush(&c->connection.stream, c->link, &(OutboundWait){0});
		net_link_destroy(c->link);
	}
	connection_free(&c->connection);
	free(c->token);
	free(c);
}

void
client_set_owner(Client *c, void *owner)
{
	c->owner = owner;
}

void *
client_owner(const Client *c)
{
	return c->owner;
}

void
client_want_whole_history(Client *c)
{
	c->wants_whole_history = true;
}

void
client_set_token(Client *c, const char *token)
{
	LOCKED(&c->mutex);

	free(c->token);
	c->token = token != NULL ? strdup(token) : NULL;
	if (token != NULL && c->token == NULL)
	{
		c->lost = GRPC_RESOURCE_EXHAUSTED;
		connection_fail(&c->connection, "out of memory");
	}
}

/* ==== streams ==== */

/* Returns NULL if there is no memory.  If `timeout_ns` is 0, there is no deadline. */
static Rpc *
rpc_begin(Client *c, const RpcMethod *method, int64_t timeout_ns)
{
	LOCKED(&c->mutex);
	Rpc *rpc = malloc(sizeof(*rpc));
	NetLinkField fields[5] = {{"user-agent", "rusdctl/" RUSD_VERSION_STRING}};
	uint32_t count = 1;
	char timeout[16];

	Assert(timeout_ns >= 0);
	if (rpc == NULL)
		return NULL;
	grpc_timeout_format((uint64_t) timeout_ns, timeout, sizeof(timeout));
	if (timeout_ns != 0)
		fields[count++] = (NetLinkField){"grpc-timeout", timeout};
	if (method->needs_leader)
		fields[count++] = (NetLinkField){"hasleader", "true"};
	if (c->wants_whole_history)
		fields[count++] = (NetLinkField){"rusd-whole-history", "true"};
	if (c->token != NULL)
		fields[count++] = (NetLinkField){"token", c->token};
	*rpc = (Rpc){.client = c,
				 .method = method,
				 .call = link_call_open(c->link, method->path, fields, count),
				 .deadline = timeout_ns != 0 ? client_now() + timeout_ns : INT64_MAX};
	if (rpc->call != NULL)
		return rpc;
	free(rpc);
	return NULL;
}

Rpc *
rpc_open(Client *client, const RpcMethod *method)
{
	return rpc_begin(client, method, 0);
}

void
rpc_send(Rpc *rpc, const ProtobufCMessage *request)
{
	LOCKED(&rpc->client->mutex);
	uint8_t *space = link_call_append(rpc->call, protobuf_c_message_get_packed_size(request));

	if (space != NULL)
		protobuf_c_message_pack(request, space);
}

void
rpc_finish(Rpc *rpc)
{
	LOCKED(&rpc->client->mutex);
	link_call_finish(rpc->call);
}

ProtobufCMessage *
rpc_next_message(Rpc *rpc)
{
	LOCKED(&rpc->client->mutex);
	ProtobufCMessage *response;
	Bytes packed;

	if (!link_call_next(rpc->call, &packed))
		return NULL;
	response = protobuf_c_message_unpack(rpc->method->reply, NULL, packed.length, packed.data);
	if (response == NULL)
		link_call_fail(rpc->call, GRPC_INTERNAL, "the response is not a valid %s",
					   rpc->method->reply->name);
	return response;
}

bool
rpc_ended(Rpc *rpc, GrpcCode *code, const char **why)
{
	LOCKED(&rpc->client->mutex);
	const Client *c = rpc->client;
	LinkCallResult result = {.code = c->lost, .text = c->connection.error};

	/* The server may have ended the call before the connection was lost. */
	if (link_call_has_response(rpc->call) ||
		(!link_call_ended(rpc->call, &result) && c->lost == GRPC_OK))
		return false;
	/* The server knows the deadline too, and may drop the call without a status after it. */
	if (result.is_reset && client_now() >= rpc->deadline)
		result = (LinkCallResult){.code = GRPC_DEADLINE_EXCEEDED, .text = DEADLINE_EXCEEDED};
	*code = result.code;
	*why = result.text;
	return true;
}

void
rpc_close(Rpc *rpc)
{
	if (rpc == NULL)
		return;
	LOCKED(&rpc->client->mutex);
	link_call_close(rpc->call);
	free(rpc);
}

/* ==== unary calls ==== */

Rpc *
client_send(Client *c, const RpcMethod *method, const ProtobufCMessage *request, int64_t timeout_ns)
{
	LOCKED(&c->mutex);
	Rpc *rpc = rpc_begin(c, method, Max(timeout_ns, 1));

	if (rpc == NULL)
		return NULL;
	if (timeout_ns <= 0)
		link_call_fail(rpc->call, GRPC_DEADLINE_EXCEEDED, DEADLINE_EXCEEDED);
	else
	{
		rpc_send(rpc, request);
		rpc_finish(rpc);
	}
	return rpc;
}

GrpcCode
client_receive(Rpc *rpc, ProtobufCMessage **reply, char **error)
{
	const char *why = "out of memory";
	GrpcCode code = GRPC_RESOURCE_EXHAUSTED;

	*error = NULL;
	*reply = NULL;
	if (rpc == NULL)
		return code;
	LOCKED(&rpc->client->mutex);
	while (!rpc_ended(rpc, &code, &why))
	{
		if (link_call_has_response(rpc->call))
		{
			ProtobufCMessage *response = rpc_next_message(rpc);

			if (*reply == NULL)
				*reply = response;
			else if (response != NULL)
				protobuf_c_message_free_unpacked(response, NULL);
		}
		else if (client_now() >= rpc->deadline)
			link_call_fail(rpc->call, GRPC_DEADLINE_EXCEEDED, DEADLINE_EXCEEDED);
		else
			client_wait(rpc->client, NULL, 0, rpc->deadline);
	}
	if (code == GRPC_OK && *reply == NULL)
	{
		code = GRPC_INTERNAL;
		why = "the response contains no message";
	}
	if (code != GRPC_OK)
	{
		*error = error_text("%s", why);
		if (*reply != NULL)
			protobuf_c_message_free_unpacked(*reply, NULL);
		*reply = NULL;
	}
	rpc_close(rpc);
	return code;
}
