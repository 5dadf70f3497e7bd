/*
 * net.c
 *	  A session: finds out which protocol the client speaks, and passes everything on to it.
 *
 * For backends.  A connection in plain text begins with the HTTP/2 preface or with an HTTP/1.x
 * request line.  If it begins with anything else, the server closes it without an answer.
 *
 * src/backend/network/net/net.c
 */
#include "rusd.h"

#include "net_int.h"

/* How long a client may take to send its first bytes.  A silent client occupies a process. */
#define HANDSHAKE_NS (10 * NS_PER_SECOND)

/*
 * The dynamic linker finds a function when nghttp2 first calls it.  For that it reads the symbols
 * of all libraries.
 */
void
net_prepare(void)
{
	static const char greeting[] = NGHTTP2_CLIENT_MAGIC "\0\0\0\4\0\0\0\0"; /* and empty SETTINGS */
	nghttp2_session_callbacks *callbacks;
	nghttp2_session *session;
	const uint8_t *answer;
	char date[HTTP_DATE_SIZE];

	http_date(date, sizeof(date));
	if (nghttp2_session_callbacks_new(&callbacks) != 0)
		return;
	if (nghttp2_session_server_new(&session, callbacks, NULL) == 0)
	{
		(void) nghttp2_session_mem_recv(session, (const uint8_t *) greeting, sizeof(greeting));
		(void) nghttp2_session_mem_send(session, &answer);
		nghttp2_session_del(session);
	}
	nghttp2_session_callbacks_del(callbacks);
}

/* ---- the protocols ---- */

/* What the client speaks. */
struct NetProtocol
{
	const char *name;
	Status (*begin)(NetSession *session);
	Status (*receive)(NetSession *session, const uint8_t *data, size_t length);
	bool (*next_event)(NetSession *session, NetEvent *event);
	size_t (*send)(NetSession *session, uint8_t *buffer, size_t max);
	uint64_t (*timers)(NetSession *session);
	bool (*is_done)(const NetSession *session);
	void (*drain)(NetSession *session);
	void (*cut)(NetSession *session);
	void (*end_requests)(NetSession *session);
	void (*destroy)(NetSession *session);
};

static size_t
send_http2(NetSession *session, uint8_t *buffer, size_t max)
{
	h2_admit(session);
	if (unlikely(session->h2.heads_due))
		h2_http_begin_due(session);
	return h2_send(session, buffer, max);
}

static const NetProtocol http2 = {.name = "h2",
								  .begin = h2_begin,
								  .receive = h2_receive,
								  .next_event = stream_next_event,
								  .send = send_http2,
								  .timers = h2_timers,
								  .is_done = h2_is_done,
								  .drain = h2_drain,
								  .cut = h2_cut,
								  .end_requests = h2_close,
								  .destroy = h2_destroy};

static const NetProtocol http1 = {.name = "http/1.1",
								  .begin = http1_begin,
								  .receive = http1_receive,
								  .next_event = http1_next_event,
								  .send = http1_send,
								  .timers = http1_timers,
								  .is_done = http1_is_done,
								  .drain = http1_drain,
								  .cut = http1_cut,
								  .end_requests = http1_close,
								  .destroy = http1_destroy};

/* ---- before the protocol is known ---- */

/*
 * sniff() has kept no copy of the bytes that it has read.  They are equal to the beginning of the
 * HTTP/2 preface, so this function uses that constant.
 */
static Status
begin_protocol(NetSession *session, const NetProtocol *protocol, bool is_refused, const char *why)
{
	Status status;

	if (is_refused)
	{
		session->end_reason = why;
		return RUSD_INVALID;
	}
	status = protocol->begin(session);
	if (status != RUSD_OK)
		return status;
	session->protocol = protocol;
	if (session->draining)
		protocol->drain(session);
	return session->sniffed == 0
			   ? RUSD_OK
			   : protocol->receive(session, (const uint8_t *) NGHTTP2_CLIENT_MAGIC,
								   session->sniffed);
}

/* Finds out which protocol the client uses, by comparing the bytes with the HTTP/2 preface. */
static Status
sniff(NetSession *session, const uint8_t *data, size_t length)
{
	size_t taken = 0;
	Status status;

	while (taken < length && session->sniffed < NGHTTP2_CLIENT_MAGIC_LEN &&
		   data[taken] == (uint8_t) NGHTTP2_CLIENT_MAGIC[session->sniffed])
	{
		session->sniffed++;
		taken++;
	}
	if (session->sniffed == NGHTTP2_CLIENT_MAGIC_LEN)
		status = begin_protocol(session, &http2, session->limits.http1_only,
								"HTTP/2 is not supported on this port");
	else if (taken < length)
		status = begin_protocol(session, &http1, session->limits.http2_only,
								"HTTP/1.1 is not supported on this port");
	else
		return RUSD_OK;
	return status == RUSD_OK && taken < length
			   ? session->protocol->receive(session, data + taken, length - taken)
			   : status;
}

static uint64_t
silence_timers(NetSession *session)
{
	if (session->now_ns - session->started_ns < HANDSHAKE_NS)
		return session->started_ns + HANDSHAKE_NS;
	session->end_reason = "the client has sent nothing";
	session->ended = true;
	return UINT64_MAX;
}

static bool
silence_has_no_event(NetSession *session, NetEvent *event)
{
	(void) session;
	(void) event;
	return false;
}

static size_t
silence_sends_nothing(NetSession *session, uint8_t *buffer, size_t max)
{
	(void) session;
	(void) buffer;
	(void) max;
	return 0;
}

static bool
silence_is_done(const NetSession *session)
{
	return session->draining || session->ended;
}

static void
silence_goes_on(NetSession *session)
{
	(void) session;
}

static const NetProtocol unknown = {.name = "",
									.receive = sniff,
									.next_event = silence_has_no_event,
									.send = silence_sends_nothing,
									.timers = silence_timers,
									.is_done = silence_is_done,
									.drain = silence_goes_on,
									.cut = silence_goes_on,
									.end_requests = silence_goes_on,
									.destroy = silence_goes_on};

/* ---- the session ---- */

Status
net_session_create(const NetLimits *limits, const NetMethods *methods, MemoryBudget *budget,
				   uint64_t now_ns, NetSession **result)
{
	NetSession *session = calloc(1, sizeof(*session));

	if (session == NULL)
		return RUSD_NO_MEMORY;
	session->limits = *limits;
	if (session->limits.header_list_max == 0)
		session->limits.header_list_max = HEADER_LIST_MAX_DEFAULT;
	if (session->limits.body_max == 0)
		session->limits.body_max = session->limits.message_max;
	if (session->limits.streams_max != UINT32_MAX)
		session->limits.calls_advised = 0;
	if (session->limits.gate == NULL)
		session->limits.gate = &admission_open_gate;
	list_init(&session->admission.waiting);
	list_init(&session->admission.admitted);
	session->methods = *methods;
	session->budget = budget;
	session->now_ns = session->started_ns = session->received_ns = now_ns;
	session->end_reason = "";
	session->protocol = &unknown;
	mem_init(&session->mem, session->budget);
	*result = session;
	return RUSD_OK;
}

void
net_session_close(NetSession *session)
{
	session->ended = true;
	session->protocol->end_requests(session);
}

void
net_session_destroy(NetSession *session)
{
	NetEvent event;

	net_session_close(session);
	/* Every handler must have seen the end of its call or request. */
	Check(!net_session_next(session, &event));
	session->protocol->destroy(session);
	(void) admission_next(session); /* reports the released reservations */
	mem_destroy(&session->mem);
	free(session);
}

Status
net_session_receive(NetSession *session, const uint8_t *data, size_t length, uint64_t now_ns)
{
	Status status = RUSD_OK;

	session->now_ns = session->received_ns = now_ns;
	if (session->ended)
		return RUSD_END;
	admission_progress(session, length);
	if (length > 0)
		status = session->protocol->receive(session, data, length);
	if (status != RUSD_OK)
		session->ended = true;
	return status;
}

void
net_session_set_input_age(NetSession *session, uint64_t age_ns)
{
	session->input_age_ns = age_ns;
}

void
net_session_note_unread(NetSession *session, uint64_t now_ns)
{
	session->received_ns = now_ns;
	session->h2.pings.is_out = false;
}

bool
net_session_wants_read(const NetSession *session)
{
	return !session->ended && (session->http1 == NULL || http1_wants_read(session));
}

bool
net_session_needs_client(const NetSession *session)
{
	return session->http1 == NULL || http1_needs_client(session);
}

bool
net_session_eof(NetSession *session)
{
	session->ended = true;
	return session->http1 == NULL || !http1_eof(session);
}

bool
net_session_next(NetSession *session, NetEvent *event)
{
	return session->protocol->next_event(session, event);
}

size_t
net_session_send(NetSession *session, uint8_t *buffer, size_t max)
{
	Check(max >= NET_SEND_MIN);
	return session->protocol->send(session, buffer, max);
}

bool
net_session_is_done(const NetSession *session)
{
	return session->protocol->is_done(session);
}

uint64_t
net_session_timers(NetSession *session, uint64_t now_ns)
{
	session->now_ns = now_ns;
	return session->protocol->timers(session);
}

void
net_session_trim(NetSession *session)
{
	if (session->http1 != NULL || session->h2.ng == NULL)
		return;
	stream_free_kept(session);
	if (session->h2.pending_length == 0 && !nghttp2_session_want_write(session->h2.ng))
		mem_trim(&session->mem);
}

void
net_session_drain(NetSession *session)
{
	session->draining = true;
	session->protocol->drain(session);
}

void
net_session_cut(NetSession *session)
{
	session->draining = session->ended = true;
	session->protocol->cut(session);
}

uint32_t
net_session_streams(const NetSession *session)
{
	return session->http1 != NULL ? http1_requests(session) : session->h2.open_count;
}

const char *
net_session_protocol(const NetSession *session)
{
	return session->protocol->name;
}

const char *
net_session_end_reason(const NetSession *session)
{
	return session->end_reason;
}

/* ---- HTTP requests over either protocol ---- */

void
net_http_reply(NetHttp *http, int status, const char *headers, Bytes body)
{
	if (http->call != NULL)
		h2_http_reply(http, status, headers != NULL ? headers : "", body);
	else
		http1_reply(http, status, headers != NULL ? headers : "", body);
}

void
net_http_reply_pieces(NetHttp *http, int status, const char *headers, NetSource *source)
{
	http->status = status;
	http->headers = headers;
	if (http->call != NULL)
		h2_http_reply_pieces(http, source);
	else
		http1_reply_pieces(http, source);
}

void
net_http_resume(NetHttp *http)
{
	if (http->call != NULL)
		h2_http_resume(http);
	else
		http1_resume(http);
}

bool
net_http_upgrade(NetHttp *http, const char *lines)
{
	return http->call == NULL && websocket_begin(http, lines);
}

void
net_http_next_message(NetHttp *http)
{
	websocket_next_message(http);
}

Bytes
net_http_header(const NetHttp *http, const char *name)
{
	return http->call != NULL ? h2_http_header(http, name) : http1_header(http, name);
}
