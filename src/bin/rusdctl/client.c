/*
 * client.c
 *	  Calls by gRPC on an HTTP/2 connection.
 *
 * src/bin/rusdctl/client.c
 */
#include "rusd_fe.h"

#include <nghttp2/nghttp2.h>

#include "rpc.h"

struct Client
{
	Connection *connection;
	nghttp2_session *session;
	const char *authority; /* value of ":authority"; the memory belongs to `connection` */
	char *token;           /* may be NULL */
	void *owner;           /* the pointer that client_set_owner() has set */
	bool is_there;         /* the server has begun to speak HTTP/2 */

	/* bytes that the library wants to be sent; valid until the library is asked for more */
	const uint8_t *unsent;
	size_t unsent_length;

	int64_t keepalive_time;
	int64_t keepalive_timeout;
	int64_t heard;  /* when something last came from the server, or when we last sent a ping */
	bool is_pinged; /* a ping was sent, and nothing has come since */

	/* RPC_OK, or if the connection is lost, the gRPC status with which all calls end */
	int lost;
	char *lost_why; /* text for `lost`; NULL if there was no memory for it */
};

/* ==== what the library nghttp2 asks and tells about calls ==== */

#define FRAME_HEADER 5 /* 1 byte of flags and 4 bytes of length come before each message */
#define MAX_BUFFERED ((size_t) INT32_MAX + FRAME_HEADER)
#define LATE "context deadline exceeded" /* Go's error text, which scripts may look for */

typedef struct Queue
{
	uint8_t *data;
	size_t start; /* offset of the first byte that is still needed */
	size_t end;
	size_t room;
} Queue;

struct Rpc
{
	Client *client;
	const RpcMethod *method;
	int32_t stream;
	/* when the call must have ended, which the server is told too; INT64_MAX: no limit */
	int64_t deadline;
	Queue requests;
	Queue answers;
	bool is_finished; /* we will send no further request */
	bool is_over;     /* the server will send nothing more */
	bool is_closed;   /* the library has closed the stream */
	int http_status;
	int grpc_status; /* -1: not received yet */
	char *grpc_message;
	uint32_t stream_error;
	int failure; /* an error that this program has found itself; RPC_OK: none */
	char *why;   /* why the call has ended */
};

/* Returns a place for `length` bytes.  The caller must write them, and add `length` to q->end. */
static uint8_t *
queue_reserve(Queue *q, size_t length)
{
	size_t kept = q->end - q->start;

	if (q->end + length > q->room)
	{
		size_t room = Max(q->room, (size_t) 4 << 10);
		uint8_t *larger;

		if (kept + length > MAX_BUFFERED)
			return NULL;
		if (kept > 0)
			memmove(q->data, q->data + q->start, kept);
		q->start = 0;
		q->end = kept;
		while (room < kept + length)
			room *= 2;
		larger = realloc(q->data, room);
		if (larger == NULL)
			return NULL;
		q->data = larger;
		q->room = room;
	}
	return q->data + q->end;
}

/*
 * Notes why the call has failed, unless an earlier error was noted already.  `why` is a text from
 * malloc(), or NULL.  The caller must not free it.
 */
static void
rpc_fail(Rpc *rpc, int code, char *why)
{
	if (rpc->failure != RPC_OK)
	{
		free(why);
		return;
	}
	rpc->failure = code;
	rpc->why = why;
}

static ssize_t
give_requests(nghttp2_session *session, int32_t stream, uint8_t *buffer, size_t room,
			  uint32_t *flags, nghttp2_data_source *source, void *user)
{
	Rpc *rpc = nghttp2_session_get_stream_user_data(session, stream);
	size_t n;

	(void) source;
	(void) user;
	if (rpc == NULL)
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	n = Min(room, rpc->requests.end - rpc->requests.start);
	if (n > 0)
		memcpy(buffer, rpc->requests.data + rpc->requests.start, n);
	rpc->requests.start += n;
	if (rpc->is_finished && rpc->requests.start == rpc->requests.end)
		*flags |= NGHTTP2_DATA_FLAG_EOF;
	else if (n == 0)
		return NGHTTP2_ERR_DEFERRED;
	return (ssize_t) n;
}

static int
take_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
			size_t name_length, const uint8_t *value, size_t value_length, uint8_t flags,
			void *user)
{
	Rpc *rpc = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

	(void) flags;
	(void) user;
	(void) name_length; /* not needed, because names end with a NUL byte */
	if (rpc == NULL)
		return 0;
	if (strcmp((const char *) name, ":status") == 0)
		rpc->http_status = atoi((const char *) value);
	else if (strcmp((const char *) name, "grpc-status") == 0)
		rpc->grpc_status = atoi((const char *) value);
	else if (strcmp((const char *) name, "grpc-message") == 0)
	{
		/* It has %XX for characters that are not printable. */
		char *out = malloc(value_length + 1);
		size_t n = 0;

		for (size_t i = 0; out != NULL && i < value_length; i++)
		{
			char hex[3] = {0};
			unsigned byte;

			if (value[i] == '%' && i + 2 < value_length)
				memcpy(hex, value + i + 1, 2);
			if (sscanf(hex, "%2x", &byte) == 1)
				i += 2;
			else
				byte = value[i];
			out[n++] = (char) byte;
		}
		if (out != NULL)
			out[n] = '\0';
		free(rpc->grpc_message);
		rpc->grpc_message = out;
	}
	return 0;
}

static int
take_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *data,
		  size_t length, void *user)
{
	Rpc *rpc = nghttp2_session_get_stream_user_data(session, stream);
	uint8_t *place;

	(void) flags;
	(void) user;
	if (rpc == NULL || rpc->failure != RPC_OK)
		return 0;
	place = queue_reserve(&rpc->answers, length);
	if (place == NULL)
	{
		rpc_fail(rpc, RPC_RESOURCE_EXHAUSTED, error_text("out of memory for the response"));
		return 0;
	}
	memcpy(place, data, length);
	rpc->answers.end += length;
	return 0;
}

/*
 * The first frame of an HTTP/2 server is SETTINGS.  So when it arrives, a server is there.  Also
 * notices when the server ends its side of a stream: the library calls take_close() only when both
 * sides have ended.
 */
static int
take_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
	Rpc *rpc = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
	Client *c = user;

	c->is_there |= frame->hd.type == NGHTTP2_SETTINGS;
	if (rpc != NULL && (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
		(frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0)
		rpc->is_over = true;
	return 0;
}

static int
take_close(nghttp2_session *session, int32_t stream, uint32_t error, void *user)
{
	Rpc *rpc = nghttp2_session_get_stream_user_data(session, stream);

	(void) user;
	if (rpc != NULL)
	{
		rpc->is_over = rpc->is_closed = true;
		rpc->stream_error = error;
	}
	return 0;
}

/* ==== the connection ==== */

/*
 * The nghttp2 library decides what to send, and gets what arrives.  All waiting is done in
 * connect.c and has a deadline, so no slow server can keep a command beyond its timeout.
 */

#define WINDOW (16 << 20)
/*
 * The client never pings more often than this, as in etcdctl.  etcd closes the connection of a
 * client that pings more often than every 5 s.
 */
#define MIN_KEEPALIVE_NS 10000000000

/* ---- bytes ---- */

static void
lose(Client *c, int code, char *why)
{
	c->lost = code;
	c->lost_why = why;
}

/* Sends all bytes that the library has ready. */
static Transfer
send_all(Client *c, const Patience *patience)
{
	for (;;)
	{
		size_t done = 0;
		char *error = NULL;
		Transfer t;

		if (c->unsent_length == 0)
		{
			ssize_t n = nghttp2_session_mem_send(c->session, &c->unsent);

			if (n == 0)
				return TRANSFER_DONE;
			if (n < 0)
			{
				lose(c, RPC_INTERNAL, error_text("HTTP/2: %s", nghttp2_strerror((int) n)));
				return TRANSFER_FAILED;
			}
			c->unsent_length = (size_t) n;
		}
		t = connection_send(c->connection, c->unsent, c->unsent_length, patience, &done, &error);
		if (t == TRANSFER_FAILED)
			lose(c, RPC_UNAVAILABLE, error);
		if (t != TRANSFER_DONE)
			return t;
		c->unsent += done;
		c->unsent_length -= done;
	}
}

/* Reads what has arrived and gives it to the library.  Waits if there is nothing yet. */
static Transfer
read_once(Client *c, const Patience *patience)
{
	static uint8_t buffer[256 << 10];
	size_t n = 0;
	ssize_t taken;
	char *error = NULL;
	Transfer t = connection_receive(c->connection, buffer, sizeof(buffer), patience, &n, &error);

	if (t == TRANSFER_FAILED)
		lose(c, RPC_UNAVAILABLE, error);
	if (t != TRANSFER_DONE)
		return t;
	c->heard = client_now();
	c->is_pinged = false;
	taken = nghttp2_session_mem_recv(c->session, buffer, n);
	if (taken < 0)
		lose(c, RPC_INTERNAL,
			 error_text("%s does not speak HTTP/2%s: %s", c->authority,
						connection_is_tls(c->connection) ? "" : " without TLS",
						nghttp2_strerror((int) taken)));
	else if (!nghttp2_session_want_read(c->session))
		lose(c, RPC_UNAVAILABLE, error_text("connection to %s closed by the server", c->authority));
	return TRANSFER_DONE;
}

void
client_wait(Client *c, struct pollfd *others, size_t other_count, int64_t deadline)
{
	Transfer t = TRANSFER_LATE;

	while (t == TRANSFER_LATE && c->lost == RPC_OK)
	{
		int64_t due = c->heard + (c->is_pinged ? c->keepalive_timeout : c->keepalive_time);
		Patience patience = {Min(deadline, due), others, other_count};

		t = send_all(c, &patience);
		if (t == TRANSFER_DONE)
			t = read_once(c, &patience);
		if (t == TRANSFER_LATE && deadline <= due)
			break;
		if (t != TRANSFER_LATE)
			continue;
		/* Nothing has come from the server for too long. */
		if (c->is_pinged)
			lose(c, RPC_UNAVAILABLE, error_text("%s stopped responding", c->authority));
		else if (nghttp2_submit_ping(c->session, NGHTTP2_FLAG_NONE, NULL) != 0)
			lose(c, RPC_RESOURCE_EXHAUSTED, error_text("out of memory"));
		c->is_pinged = true;
		c->heard = client_now();
	}
	if (other_count > 0 && poll(others, other_count, 0) < 0)
	{
		for (size_t i = 0; i < other_count; i++)
			/* poll() has failed, so revents say nothing; the caller will call again */
			others[i].revents = 0;
	}
}

bool
client_is_lost(Client *c)
{
	client_wait(c, NULL, 0, 0);
	return c->lost != RPC_OK;
}

/* ---- the beginning ---- */

static bool
make_session(Client *c)
{
	nghttp2_session_callbacks *callbacks;
	nghttp2_settings_entry settings[] = {
		{NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
		{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW},
	};
	int rc;

	if (nghttp2_session_callbacks_new(&callbacks) != 0)
		return false;
	nghttp2_session_callbacks_set_on_header_callback(callbacks, take_header);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, take_data);
	nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, take_frame);
	nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, take_close);
	rc = nghttp2_session_client_new(&c->session, callbacks, c);
	nghttp2_session_callbacks_del(callbacks);
	if (rc != 0)
		return false;
	return nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, settings, lengthof(settings)) ==
			   0 &&
		   nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, 0, WINDOW) == 0;
}

void
client_close(Client *c)
{
	if (c == NULL)
		return;
	/*
	 * Sends what is left, such as cancellations of calls.  But if the connection accepts no more
	 * bytes at once, the rest is dropped.
	 */
	if (c->session != NULL && c->lost == RPC_OK)
		(void) send_all(c, &(Patience){0});
	nghttp2_session_del(c->session);
	connection_close(c->connection);
	free(c->lost_why);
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
client_set_token(Client *c, const char *token)
{
	free(c->token);
	c->token = token != NULL ? strdup(token) : NULL;
	if (token != NULL && c->token == NULL)
		lose(c, RPC_RESOURCE_EXHAUSTED, NULL);
}

/* Takes over the connection, which may be NULL.  Returns NULL if the server does not answer. */
static Client *
client_begin_call(Connection *connection, const ConnectOptions *options, int64_t deadline,
				  bool *absent, bool *silent, char **error)
{
	Client *c = connection == NULL ? NULL : calloc(1, sizeof(*c));

	if (c == NULL)
	{
		if (connection != NULL)
			*error = error_text("out of memory");
		connection_close(connection);
		return NULL;
	}
	c->connection = connection;
	c->authority = connection_authority(connection);
	c->heard = client_now();
	c->keepalive_time = options->keepalive_time > 0
							? Min(Max(options->keepalive_time, MIN_KEEPALIVE_NS), INT64_MAX / 2)
							: INT64_MAX / 2;
	c->keepalive_timeout = Min(Max(options->keepalive_timeout, 0), INT64_MAX / 2);
	if (!make_session(c))
		*error = error_text("out of memory");
	else
	{
		/*
		 * An accepted connection does not prove that a server is there.  The kernel accepts it even
		 * for a stopped process, and a load balancer even if all of its servers are down.
		 */
		while (!c->is_there && c->lost == RPC_OK && client_now() < deadline)
			client_wait(c, NULL, 0, deadline);
		if (c->is_there)
			return c;
		/* With TLS, the server may have refused our certificate.  Trying again does not help then. */
		*silent = c->lost == RPC_OK;
		*absent = *silent || (c->lost == RPC_UNAVAILABLE && !connection_is_tls(c->connection));
		if (*silent)
			*error = error_text("%s accepts the connection but does not respond", c->authority);
		else
			*error = error_text("%s", c->lost_why != NULL ? c->lost_why : "out of memory");
	}
	client_close(c);
	return NULL;
}

Client *
client_open(const char *endpoint, ConnectOptions *options, int64_t timeout_ns, bool *absent,
			bool *strange, char **error)
{
	int64_t deadline = client_now() + timeout_ns;
	Place where;
	Client *c = NULL;

	*error = NULL;
	*absent = *strange = false;
	if (!place_find(&where, endpoint, options->tls, deadline, error))
		return NULL;
	while (c == NULL && where.left > 0)
	{
		/* Divide the remaining time among the addresses that are still to be tried. */
		int64_t now = client_now();
		int64_t end = now + Max(deadline - now, 0) / where.left;
		bool is_away = false;
		bool is_silent = false;
		char *why = NULL;

		c = client_begin_call(connection_open(&where, options, end, &is_away, &why), options, end,
							  &is_away, &is_silent, &why);
		*strange |= c == NULL && where.error == 0 && !is_silent;
		/* Prefer a lasting error, such as a wrong certificate: it tells the user more. */
		if (c != NULL || *error == NULL || *absent)
		{
			free(*error);
			*error = why;
			*absent = is_away;
		}
		else
			free(why);
	}
	place_forget(&where);
	return c;
}

/* ==== calls ==== */

/*
 * The nghttp2 library asks for the bytes that a call has to send, and passes on what arrives for
 * the call.  It finds the Rpc by the number of its stream.  After rpc_close() it finds none, and
 * what still arrives is dropped.
 */

/* ---- streams ---- */

static nghttp2_nv
header(const char *name, const char *value)
{
	return (nghttp2_nv){(uint8_t *) (uintptr_t) name, (uint8_t *) (uintptr_t) value, strlen(name),
						strlen(value), NGHTTP2_NV_FLAG_NONE};
}

/* The header grpc-timeout has at most eight digits and a unit.  The time is rounded up. */
static void
write_timeout(char *text, size_t room, int64_t ns)
{
	static const struct
	{
		char name;
		int64_t ns;
	} units[] = {{'n', 1},          {'u', 1000},        {'m', 1000000},
				 {'S', 1000000000}, {'M', 60000000000}, {'H', 3600000000000}};

	for (size_t u = 0; u < lengthof(units); u++)
	{
		int64_t count = ns / units[u].ns + (ns % units[u].ns != 0);

		snprintf(text, room, "%" PRId64 "%c", count, units[u].name);
		if (count <= 99999999)
			return;
	}
}

/* Returns NULL if there is no memory.  If `timeout_ns` is 0, there is no limit. */
static Rpc *
rpc_begin(Client *c, const RpcMethod *method, int64_t timeout_ns)
{
	nghttp2_data_provider provider = {.read_callback = give_requests};
	Rpc *rpc = calloc(1, sizeof(*rpc));
	char timeout[32];
	nghttp2_nv headers[10];
	size_t n = 0;

	if (rpc == NULL)
		return NULL;
	rpc->client = c;
	rpc->method = method;
	rpc->grpc_status = -1;
	rpc->deadline = timeout_ns != 0 ? client_now() + timeout_ns : INT64_MAX;
	headers[n++] = header(":method", "POST");
	headers[n++] = header(":scheme", connection_is_tls(c->connection) ? "https" : "http");
	headers[n++] = header(":path", method->path);
	headers[n++] = header(":authority", c->authority);
	headers[n++] = header("content-type", "application/grpc");
	headers[n++] = header("user-agent", "rusdctl/" RUSD_VERSION_STRING);
	headers[n++] = header("te", "trailers");
	if (timeout_ns != 0)
	{
		write_timeout(timeout, sizeof(timeout), timeout_ns);
		headers[n++] = header("grpc-timeout", timeout);
	}
	if (method->needs_leader)
		headers[n++] = header("hasleader", "true");
	if (c->token != NULL)
		headers[n++] = header("token", c->token);
	rpc->stream = nghttp2_submit_request(c->session, NULL, headers, n, &provider, rpc);
	/* The library refuses a new request if, for example, the server has said that it will stop. */
	if (rpc->stream < 0)
		rpc_fail(rpc, RPC_UNAVAILABLE, error_text("HTTP/2: %s", nghttp2_strerror(rpc->stream)));
	return rpc;
}

Rpc *
rpc_open(Client *client, const RpcMethod *method)
{
	return rpc_begin(client, method, 0);
}

/* The library stops asking for bytes when none are left.  This makes it ask again. */
static void
go_on_sending(Rpc *rpc)
{
	if (rpc->stream > 0)
		(void) nghttp2_session_resume_data(rpc->client->session, rpc->stream);
}

void
rpc_send(Rpc *rpc, const ProtobufCMessage *request)
{
	size_t length = protobuf_c_message_get_packed_size(request);
	uint8_t *place = queue_reserve(&rpc->requests, FRAME_HEADER + length);

	if (place == NULL)
	{
		rpc_fail(rpc, RPC_RESOURCE_EXHAUSTED,
				 error_text("request of %zu bytes is too large", length));
		return;
	}
	place[0] = 0;
	for (int i = 0; i < 4; i++)
		place[1 + i] = (uint8_t) (length >> (24 - 8 * i));
	protobuf_c_message_pack(request, place + FRAME_HEADER);
	rpc->requests.end += FRAME_HEADER + length;
	go_on_sending(rpc);
}

void
rpc_finish(Rpc *rpc)
{
	rpc->is_finished = true;
	go_on_sending(rpc);
}

/* Has a whole answer arrived?  *length is its length without the frame header. */
static bool
has_answer(const Rpc *rpc, size_t *length)
{
	const uint8_t *at = rpc->answers.data + rpc->answers.start;
	size_t there = rpc->answers.end - rpc->answers.start;

	if (rpc->failure != RPC_OK || there < FRAME_HEADER)
		return false;
	*length = (size_t) at[1] << 24 | (size_t) at[2] << 16 | (size_t) at[3] << 8 | at[4];
	return there - FRAME_HEADER >= *length;
}

ProtobufCMessage *
front_take(Rpc *rpc)
{
	const uint8_t *at;
	size_t length;
	ProtobufCMessage *answer = NULL;

	if (!has_answer(rpc, &length))
		return NULL;
	at = rpc->answers.data + rpc->answers.start;
	rpc->answers.start += FRAME_HEADER + length;
	if (at[0] == 0)
		answer = protobuf_c_message_unpack(rpc->method->reply, NULL, length, at + FRAME_HEADER);
	if (answer == NULL)
		rpc_fail(rpc, RPC_INTERNAL,
				 error_text("the response is not a valid %s", rpc->method->reply->name));
	return answer;
}

/* Returns the gRPC status of a call that the server has ended, and sets rpc->why. */
static int
rpc_judge(Rpc *rpc)
{
	static const struct
	{
		uint32_t theirs;
		int ours;
	} http_statuses[] = {{400, RPC_INTERNAL},          {401, RPC_UNAUTHENTICATED},
						 {403, RPC_PERMISSION_DENIED}, {404, RPC_UNIMPLEMENTED},
						 {429, RPC_UNAVAILABLE},       {502, RPC_UNAVAILABLE},
						 {503, RPC_UNAVAILABLE},       {504, RPC_UNAVAILABLE}},
	  resets[] = {{NGHTTP2_REFUSED_STREAM, RPC_UNAVAILABLE},
				  {NGHTTP2_CANCEL, RPC_CANCELLED},
				  {NGHTTP2_ENHANCE_YOUR_CALM, RPC_RESOURCE_EXHAUSTED},
				  {NGHTTP2_INADEQUATE_SECURITY, RPC_PERMISSION_DENIED}};

	if (rpc->grpc_status >= 0)
	{
		rpc->why = error_text("%s", rpc->grpc_message != NULL ? rpc->grpc_message : "");
		return rpc->grpc_status;
	}
	if (rpc->http_status != 0 && rpc->http_status != 200)
	{
		rpc->why = error_text("%s returned HTTP status %d: it is a proxy or not an etcd API server",
							  rpc->client->authority, rpc->http_status);
		/* A gRPC server always sends 200, so this comes from something else, such as a proxy. */
		for (size_t i = 0; i < lengthof(http_statuses); i++)
			if (http_statuses[i].theirs == (unsigned) rpc->http_status)
				return http_statuses[i].ours;
		return RPC_UNKNOWN;
	}
	/* The server knows the deadline too, and may drop the call without a status after it. */
	if (client_now() >= rpc->deadline)
	{
		rpc->why = error_text("%s", LATE);
		return RPC_DEADLINE_EXCEEDED;
	}
	rpc->why =
		error_text("stream ended by the server (%s)", nghttp2_http2_strerror(rpc->stream_error));
	for (size_t i = 0; i < lengthof(resets); i++)
		if (resets[i].theirs == rpc->stream_error)
			return resets[i].ours;
	return RPC_INTERNAL;
}

bool
rpc_ended(Rpc *rpc, int *code, const char **why)
{
	const Client *c = rpc->client;
	size_t length;

	if (rpc->failure == RPC_OK &&
		(has_answer(rpc, &length) || (!rpc->is_over && c->lost == RPC_OK)))
		return false;
	*code = rpc->failure;
	if (*code == RPC_OK)
	{
		free(rpc->why);
		/* The server may have ended the call before the connection was lost. */
		if (rpc->is_over)
			*code = rpc_judge(rpc);
		else
		{
			*code = c->lost;
			rpc->why = error_text("%s", c->lost_why != NULL ? c->lost_why : "out of memory");
		}
	}
	*why = rpc->why != NULL ? rpc->why : "out of memory";
	return true;
}

void
rpc_close(Rpc *rpc)
{
	nghttp2_session *session;

	if (rpc == NULL)
		return;
	session = rpc->client->session;
	if (rpc->stream > 0 && !rpc->is_closed)
	{
		(void) nghttp2_session_set_stream_user_data(session, rpc->stream, NULL);
		/* Without memory for it, the stream stays open until the connection is closed. */
		(void) nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, rpc->stream, NGHTTP2_CANCEL);
	}
	free(rpc->requests.data);
	free(rpc->answers.data);
	free(rpc->grpc_message);
	free(rpc->why);
	free(rpc);
}

/* ---- unary calls ---- */

Rpc *
client_send(Client *c, const RpcMethod *method, const ProtobufCMessage *request, int64_t timeout_ns)
{
	Rpc *rpc = timeout_ns > 0 ? rpc_begin(c, method, timeout_ns) : calloc(1, sizeof(*rpc));

	if (rpc == NULL)
		return NULL;
	if (timeout_ns <= 0)
	{
		rpc->client = c;
		rpc_fail(rpc, RPC_DEADLINE_EXCEEDED, error_text("%s", LATE));
		return rpc;
	}
	rpc_send(rpc, request);
	rpc_finish(rpc);
	return rpc;
}

int
client_receive(Rpc *rpc, ProtobufCMessage **reply, char **error)
{
	const char *why = "out of memory";
	int code = RPC_RESOURCE_EXHAUSTED;

	*error = NULL;
	*reply = NULL;
	if (rpc == NULL)
		return code;
	while (!rpc_ended(rpc, &code, &why))
	{
		ProtobufCMessage *answer = front_take(rpc);

		if (answer == NULL && client_now() >= rpc->deadline)
		{
			code = RPC_DEADLINE_EXCEEDED;
			why = LATE;
			break;
		}
		if (answer == NULL)
			client_wait(rpc->client, NULL, 0, rpc->deadline);
		else if (*reply == NULL)
			*reply = answer;
		else
			protobuf_c_message_free_unpacked(answer, NULL);
	}
	if (code == RPC_OK && *reply == NULL)
	{
		code = RPC_INTERNAL;
		why = "the response contains no message";
	}
	if (code != RPC_OK)
	{
		*error = error_text("%s", why);
		if (*reply != NULL)
			protobuf_c_message_free_unpacked(*reply, NULL);
		*reply = NULL;
	}
	rpc_close(rpc);
	return code;
}

int
client_call(Client *c, const RpcMethod *method, const ProtobufCMessage *request, int64_t timeout_ns,
			ProtobufCMessage **reply, char **error)
{
	return client_receive(client_send(c, method, request, timeout_ns), reply, error);
}
