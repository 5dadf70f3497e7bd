/*
 * flood.c
 *	  An open-loop load generator: requests arrive on a schedule, whatever the server does, and are
 *	  cancelled at their deadline.
 *
 *		flood PORT WORKLOAD [-d DEADLINE] [-w WARM-UP] [-s SPAN] [-k KEYS] [-v VALUE-BYTES]
 *			  [-r RATE -l LIMIT] [-T CA.pem] RATE...
 *
 *		reconnect	connects, logs in as root with the password "root", gets a key, disconnects
 *		put			one transaction that puts KEYS keys
 *		list		gets the KEYS keys that "load fill" has put
 *		watch		watches them from the first revision, and cancels after KEYS events
 *		resume		the same, but with different ranges, so that watches cannot share their reads
 *
 * Times are in milliseconds.  Each RATE (requests per second) is one step, which runs for WARM-UP,
 * is measured for SPAN, and prints a line of name=value pairs.  The steps follow without a pause.
 * RATE 0 is a closed loop that measures capacity.  With -r, a last step at that rate lasts until
 * the server has recovered, or until it is clear that this takes longer than LIMIT.
 *
 * An arrival that this program cannot begin on time is skipped.  "offered" is then below RATE.
 *
 * test/bench/flood.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <signal.h>
#include <time.h>
#include <unistd.h>

#include "wire.h"

#define MS UINT64_C(1000000)
#define SECOND (1000 * MS)
#define READ_BYTES (256 << 10)
#define WINDOW (1 << 30)
#define CONNECTIONS 32
#define CONNECT_TIMEOUT (30 * SECOND)
/* Clients come from 127.0.1.1 up to 127.0.1.250. */
#define FIRST_HOST (INADDR_LOOPBACK + 257)
#define HOSTS 250
#define KEY_BYTES 16
#define PUT_KEY_SPACE 10000
/* Transactions are encoded in advance, so that sending one costs only a copy. */
#define BODIES 256
#define MIN_CONCURRENCY 2

typedef enum Workload
{
	RECONNECT,
	PUT,
	LIST,
	WATCH
} Workload;

typedef struct Connection
{
	Wire wire;           /* its session is NULL while it is closed */
	uint64_t generation; /* incremented by each close */
	bool has_settings;
	/* Requests that wait for space in the socket, oldest first. */
	struct Request *first_queued;
	struct Request *last_queued;
	struct Request *owner; /* reconnect: the only request */
	bool is_dirty;         /* it may have something to send */
} Connection;

typedef struct Request
{
	struct Request *next; /* in order of arrival, and therefore of deadline */
	struct Request *next_queued;
	Connection *connection;
	uint64_t generation; /* of the connection, when the stream was opened */
	uint64_t arrival_ns;
	int32_t stream; /* 0: none is open */
	const Buffer *body;
	size_t sent;
	uint64_t received; /* bytes; watch: events */
	Buffer in;
	char *token; /* reconnect: set once it has logged in */
	bool is_queued;
	bool has_ok_status;
	bool is_finished;
} Request;

typedef struct Counts
{
	uint64_t offered;
	uint64_t good;
	uint64_t failed; /* before the deadline */
	uint64_t expired;
	uint64_t broken; /* lasting connections */
} Counts;

static Workload workload;
static bool has_distinct_ranges;
static int port;
static char authority[32];
static uint64_t deadline_ns = SECOND, warm_up_ns = SECOND, span_ns = 3 * SECOND;
static uint64_t key_count = 100, value_bytes = 16;
static uint64_t recovery_rate, recovery_limit_ns;

static int epoll;
static nghttp2_session_callbacks *callbacks;
static Connection lasting[CONNECTIONS];
static Buffer bodies[BODIES], login_body;
static Request *oldest, *newest;
static uint64_t in_flight;
static double recent_successes; /* decays; see concurrency() */
static uint64_t last_slow_ns;   /* arrival of the last request that failed or was slow */
static Counts counts;
static char last_message[128];

static void *
allocate(size_t size)
{
	void *memory = calloc(1, size);

	if (memory == NULL)
		die("calloc");
	return memory;
}

/* ---- request bodies ---- */

static uint8_t *
put_transaction(uint8_t *at, uint64_t number)
{
	uint8_t *value = allocate(value_bytes + 1);
	uint8_t *put = allocate(value_bytes + 64), *operation = allocate(value_bytes + 64);

	for (uint64_t i = 0; i < key_count; i++)
	{
		char key[32];
		uint8_t *end;

		/* The factor is prime, so no key occurs twice in a transaction. */
		snprintf(key, sizeof(key), "key%013" PRIu64,
				 (number * key_count + i) * 7919 % PUT_KEY_SPACE);
		end = put_field(put_field(put, 1, key, KEY_BYTES), 2, value, value_bytes);
		end = put_field(operation, 2, put, (size_t) (end - put));
		at = put_field(at, 2, operation, (size_t) (end - operation));
	}
	free(value);
	free(put);
	free(operation);
	return at;
}

static void
make_bodies(void)
{
	uint8_t *start = allocate(key_count * (value_bytes + 64) + 64);
	uint8_t *at = start + WIRE_PREFIX_BYTES;
	uint8_t range[32];
	uint8_t *range_end = put_field(put_field(range, 1, "key", 3), 2, "kez", 3);
	uint8_t *end = put_field(put_field(at, 1, "root", 4), 2, "root", 4);

	buffer_add(&login_body, start, put_prefix(start, end));
	for (uint64_t i = 0; i < BODIES; i++)
	{
		if (has_distinct_ranges)
		{
			const uint8_t bound[] = {'k', 'e', 'z', (uint8_t) i};

			range_end = put_field(put_field(range, 1, "key", 3), 2, bound, sizeof(bound));
		}
		if (workload == PUT)
			end = put_transaction(at, i);
		else if (workload == WATCH)
			end = put_field(at, 1, range, (size_t) (put_number(range_end, 3, 1) - range));
		else
			end = put_field(put_field(at, 1, "key", 3), 2, "kez", 3);
		buffer_add(&bodies[i], start, put_prefix(start, end));
	}
	free(start);
}

/* ---- requests ---- */

static void
enqueue(Request *request)
{
	Connection *c = request->connection;

	if (c->first_queued == NULL)
		c->first_queued = request;
	else
		c->last_queued->next_queued = request;
	c->last_queued = request;
	c->is_dirty = request->is_queued = true;
}

static Request *
dequeue(Connection *c)
{
	Request *request = c->first_queued;

	c->first_queued = request->next_queued;
	request->is_queued = false;
	return request;
}

/* Records the outcome, and cancels the stream if it is still open. */
static void
finish(Request *request, bool has_succeeded)
{
	Connection *c = request->connection;
	uint64_t latency = wire_now_ns() - request->arrival_ns;

	if (latency >= deadline_ns)
		counts.expired++;
	else if (has_succeeded)
		counts.good++;
	else
		counts.failed++;
	if (!has_succeeded || latency > deadline_ns / 2)
		last_slow_ns = Max(last_slow_ns, request->arrival_ns);
	recent_successes += has_succeeded;
	in_flight--;
	request->is_finished = true;
	/* Only the deadline finishes a queued request, so it is the oldest. */
	if (request->is_queued)
		(void) dequeue(c);
	if (request->stream != 0 && request->generation == c->generation)
	{
		nghttp2_session_set_stream_user_data(c->wire.session, request->stream, NULL);
		nghttp2_submit_rst_stream(c->wire.session, NGHTTP2_FLAG_NONE, request->stream,
								  NGHTTP2_CANCEL);
		c->is_dirty = true;
	}
}

static ssize_t
give_body(nghttp2_session *session, int32_t stream, uint8_t *buffer, size_t room, uint32_t *flags,
		  nghttp2_data_source *source, void *user)
{
	Request *request = nghttp2_session_get_stream_user_data(session, stream);
	size_t n;

	(void) source;
	(void) user;
	if (request == NULL || request->sent == request->body->length)
		return NGHTTP2_ERR_DEFERRED;
	n = Min(room, request->body->length - request->sent);
	memcpy(buffer, request->body->data + request->sent, n);
	request->sent += n;
	if (request->sent == request->body->length && workload != WATCH)
		*flags |= NGHTTP2_DATA_FLAG_EOF;
	return (ssize_t) n;
}

/* Unlike NV(), this has nghttp2 copy the value. */
static nghttp2_nv
copied_header(const char *name, char *value)
{
	return (nghttp2_nv){(uint8_t *) (uintptr_t) name, (uint8_t *) value, strlen(name),
						strlen(value), NGHTTP2_NV_FLAG_NO_COPY_NAME};
}

static void
open_stream(Request *request)
{
	static const char *const paths[] = {"/etcdserverpb.KV/Range", "/etcdserverpb.KV/Txn",
										"/etcdserverpb.KV/Range", "/etcdserverpb.Watch/Watch"};
	static uint64_t opened;
	bool is_login = workload == RECONNECT && request->token == NULL;
	const char *path = is_login ? "/etcdserverpb.Auth/Authenticate" : paths[workload];
	nghttp2_nv headers[8] = {GRPC_FIELDS(path, authority)};
	size_t count = 6;
	nghttp2_data_provider provider = {.read_callback = give_body};
	uint64_t waited_ns = Min(wire_now_ns() - request->arrival_ns, deadline_ns);
	char timeout[32];

	/* Real clients send no deadline with a watch. */
	snprintf(timeout, sizeof(timeout), "%" PRIu64 "m", (deadline_ns - waited_ns) / MS + 1);
	if (workload != WATCH)
		headers[count++] = copied_header("grpc-timeout", timeout);
	if (request->token != NULL)
		headers[count++] = copied_header("token", request->token);
	request->body = is_login ? &login_body : &bodies[opened++ % BODIES];
	request->sent = 0;
	request->has_ok_status = false;
	request->generation = request->connection->generation;
	request->stream = nghttp2_submit_request(request->connection->wire.session, NULL, headers,
											 count, &provider, request);
	if (request->stream < 0)
		die(nghttp2_strerror(request->stream));
}

/* ---- responses ---- */

static void
take_message(void *user, Field message)
{
	Request *request = user;

	for (unsigned number; (number = next_field(&message)) != 0;)
	{
		if (workload == WATCH)
			request->received += number == 11;
		else if (number == 2 && request->token == NULL)
			request->token = strndup((const char *) message.data, message.length);
	}
}

static int
take_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *data,
		  size_t length, void *user)
{
	Request *request = nghttp2_session_get_stream_user_data(session, stream);

	(void) flags;
	(void) user;
	if (request == NULL)
		return 0;
	if (workload == WATCH || request->body == &login_body)
		take_messages(&request->in, data, length, take_message, request);
	else
		request->received += length;
	if (workload == WATCH && request->received >= key_count)
		finish(request, true);
	return 0;
}

static int
take_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
			size_t name_length, const uint8_t *value, size_t value_length, uint8_t flags,
			void *user)
{
	Request *request = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

	(void) flags;
	(void) user;
	if (request == NULL)
		return 0;
	if (name_length == 11 && memcmp(name, "grpc-status", 11) == 0)
		request->has_ok_status = value_length == 1 && *value == '0';
	if (name_length == 12 && value_length > 0 && memcmp(name, "grpc-message", 12) == 0)
		snprintf(last_message, sizeof(last_message), "%.*s", (int) value_length,
				 (const char *) value);
	return 0;
}

static int
take_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
	Connection *c = user;

	(void) session;
	c->has_settings |= frame->hd.type == NGHTTP2_SETTINGS;
	return 0;
}

static int
take_close(nghttp2_session *session, int32_t stream, uint32_t error, void *user)
{
	Request *request = nghttp2_session_get_stream_user_data(session, stream);
	/* A response without the keys would be cheap and wrong. */
	uint64_t min_bytes = workload == PUT ? key_count : key_count * (KEY_BYTES + value_bytes);

	(void) error;
	(void) user;
	if (request == NULL)
		return 0;
	request->stream = 0;
	if (request->has_ok_status && request->body == &login_body && request->token != NULL)
		enqueue(request);
	else
		finish(request,
			   workload != WATCH && request->has_ok_status && request->received >= min_bytes);
	return 0;
}

/* ---- connections ---- */

static void
connection_open(Connection *c)
{
	static uint32_t opened;

	wire_open_from(&c->wire, FIRST_HOST + opened++ % HOSTS, port, callbacks, WINDOW, c);
	wire_send(&c->wire, epoll, EPOLL_CTL_ADD, c);
}

/* Requests with a stream on a lasting connection are left to expire. */
static void
connection_close(Connection *c)
{
	if (c->wire.session != NULL)
		wire_close(&c->wire);
	c->generation++;
}

/*
 * Sends what is due.  While the socket is full, requests stay in our queue, because nghttp2 takes
 * linear time to cancel one in its own.
 */
static void
connection_flush(Connection *c)
{
	c->is_dirty = false;
	if (c->wire.session == NULL)
		connection_open(c);
	if (c->wire.waits_to_write)
		wire_send(&c->wire, epoll, EPOLL_CTL_MOD, c);
	while (c->first_queued != NULL && !c->wire.waits_to_write && !c->wire.has_ended &&
		   nghttp2_session_check_request_allowed(c->wire.session))
		open_stream(dequeue(c));
	if (!c->wire.has_ended)
		wire_send(&c->wire, epoll, EPOLL_CTL_MOD, c);
	if (c->owner != NULL)
	{
		if (c->wire.has_ended && !c->owner->is_finished)
			finish(c->owner, false);
		if (c->owner->is_finished)
			connection_close(c);
	}
	else if (c->wire.has_ended || !nghttp2_session_check_request_allowed(c->wire.session))
	{
		counts.broken++;
		connection_close(c);
	}
}

/* ---- the schedule ---- */

static void
arrive(uint64_t arrival_ns, Connection *shared)
{
	Request *request = allocate(sizeof(*request));

	request->arrival_ns = arrival_ns;
	request->connection = workload == RECONNECT ? allocate(sizeof(Connection)) : shared;
	if (oldest == NULL)
		oldest = request;
	else
		newest->next = request;
	newest = request;
	in_flight++;
	counts.offered++;
	enqueue(request);
	if (workload == RECONNECT)
	{
		request->connection->owner = request;
		connection_flush(request->connection);
	}
}

/* Cancels requests at their deadline, and frees those that are finished. */
static void
expire(void)
{
	uint64_t now = wire_now_ns();

	while (oldest != NULL && (oldest->is_finished || oldest->arrival_ns + deadline_ns <= now))
	{
		Request *request = oldest;

		oldest = request->next;
		if (!request->is_finished)
			finish(request, false);
		if (workload == RECONNECT)
		{
			connection_close(request->connection);
			free(request->connection);
		}
		free(request->in.data);
		free(request->token);
		free(request);
	}
}

/* One iteration of the event loop, which waits for a millisecond at most. */
static void
poll_connections(void)
{
	struct epoll_event events[CONNECTIONS];
	int n;

	expire();
	for (int i = 0; i < CONNECTIONS; i++)
		if (lasting[i].is_dirty)
			connection_flush(&lasting[i]);
	n = epoll_wait(epoll, events, lengthof(events), 1);
	for (int i = 0; i < n; i++)
	{
		Connection *c = events[i].data.ptr;

		if (events[i].events & ~(uint32_t) EPOLLOUT)
			wire_read(&c->wire, READ_BYTES);
		connection_flush(c);
	}
}

/*
 * The closed loop must keep the server busy, but its queue well within the deadline.  By Little's
 * law, latency settles at a target if as many requests are in flight as succeed in that time.
 */
static uint64_t
concurrency(uint64_t now)
{
	static uint64_t previous_ns;
	double target_ns = (double) deadline_ns / 3;

	recent_successes *= target_ns / (target_ns + (double) (now - previous_ns));
	previous_ns = now;
	return MIN_CONCURRENCY + (uint64_t) recent_successes;
}

/* Offers `rate` requests per second, evenly spaced, from start_ns until end_ns. */
static void
offer(uint64_t rate, uint64_t start_ns, uint64_t end_ns)
{
	static uint64_t next_ns;

	next_ns = Max(next_ns, start_ns);
	for (uint64_t now; (now = wire_now_ns()) < end_ns; poll_connections())
	{
		/* The arrivals of one millisecond share a connection, and so a system call. */
		Connection *shared = &lasting[now / MS % CONNECTIONS];

		while (rate == 0 && in_flight < concurrency(now))
			arrive(now, shared);
		for (; rate != 0 && next_ns <= now; next_ns += SECOND / rate)
			if (wire_now_ns() - next_ns < deadline_ns / 10)
				arrive(next_ns, shared);
	}
}

static double
cpu_seconds(void)
{
	return (double) clock() / CLOCKS_PER_SEC;
}

static void
run_step(uint64_t rate)
{
	uint64_t start_ns = wire_now_ns();
	double cpu, seconds;

	offer(rate, start_ns, start_ns + warm_up_ns);
	counts = (Counts){0};
	cpu = cpu_seconds();
	start_ns = wire_now_ns();
	offer(rate, 0, start_ns + span_ns);
	seconds = (double) (wire_now_ns() - start_ns) / SECOND;
	printf("offered=%.1f good=%.1f failed=%.1f expired=%.1f broken=%" PRIu64
		   " seconds=%.3f cores=%.2f\n",
		   (double) counts.offered / seconds, (double) counts.good / seconds,
		   (double) counts.failed / seconds, (double) counts.expired / seconds, counts.broken,
		   seconds, (cpu_seconds() - cpu) / seconds);
}

/*
 * The server has recovered once every request that arrives during one second succeeds within half
 * its deadline.  That is known a deadline after the end of this second.
 */
static void
run_recovery(void)
{
	uint64_t start_ns = wire_now_ns();

	last_slow_ns = start_ns;
	while (last_slow_ns - start_ns <= recovery_limit_ns)
	{
		uint64_t now = wire_now_ns();

		if (now > last_slow_ns + SECOND + deadline_ns)
		{
			printf("recovery=%.2f\n", (double) (last_slow_ns - start_ns) / SECOND);
			return;
		}
		offer(recovery_rate, start_ns, now + 50 * MS);
	}
	printf("recovery=inf\n");
}

static void
connect_lasting(void)
{
	uint64_t end_ns = wire_now_ns() + CONNECT_TIMEOUT;

	for (int i = 0; i < CONNECTIONS; i++)
		connection_open(&lasting[i]);
	for (int i = 0; i < CONNECTIONS; i++)
		while (!lasting[i].has_settings)
		{
			poll_connections();
			if (counts.broken > 0 || wire_now_ns() > end_ns)
			{
				fprintf(stderr, "flood: could not connect to %s\n", authority);
				exit(1);
			}
		}
}

/* ---- options ---- */

does_not_return static void
usage(void)
{
	fprintf(stderr,
			"usage: flood PORT reconnect|put|list|watch|resume [-d MS] [-w MS] [-s MS] [-k N] "
			"[-v N] [-r RATE -l MS] [-T FILE] RATE...\n");
	exit(2);
}

static uint64_t
number_of(const char *text)
{
	char *end;
	uint64_t number = strtoull(text, &end, 10);

	if (end == text || *end != '\0' || number > SECOND)
		usage();
	return number;
}

static Workload
workload_of(const char *name)
{
	static const char *const names[] = {"reconnect", "put", "list", "watch"};

	for (size_t i = 0; i < lengthof(names); i++)
		if (strcmp(name, names[i]) == 0)
			return (Workload) i;
	usage();
}

static void
options(int argc, char **argv)
{
	int option;

	while ((option = getopt(argc, argv, "d:w:s:k:v:r:l:T:")) != -1)
		switch (option)
		{
			case 'd':
				deadline_ns = number_of(optarg) * MS;
				break;
			case 'w':
				warm_up_ns = number_of(optarg) * MS;
				break;
			case 's':
				span_ns = number_of(optarg) * MS;
				break;
			case 'k':
				key_count = number_of(optarg);
				break;
			case 'v':
				value_bytes = number_of(optarg);
				break;
			case 'r':
				recovery_rate = number_of(optarg);
				break;
			case 'l':
				recovery_limit_ns = number_of(optarg) * MS;
				break;
			case 'T':
				wire_tls(optarg, NULL, NULL);
				break;
			default:
				usage();
		}
	if (argc - optind < 3 || deadline_ns == 0 || span_ns == 0 || key_count == 0)
		usage();
	port = (int) number_of(argv[optind++]);
	has_distinct_ranges = strcmp(argv[optind], "resume") == 0;
	workload = has_distinct_ranges ? WATCH : workload_of(argv[optind]);
	optind++;
	snprintf(authority, sizeof(authority), "127.0.0.1:%d", port);
}

int
main(int argc, char **argv)
{
	options(argc, argv);
	wire_raise_file_limit();
	make_bodies();
	(void) signal(SIGPIPE, SIG_IGN);
	epoll = epoll_create1(EPOLL_CLOEXEC);
	if (epoll < 0 || nghttp2_session_callbacks_new(&callbacks) != 0)
		die("start");
	nghttp2_session_callbacks_set_on_header_callback(callbacks, take_header);
	nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, take_frame);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, take_data);
	nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, take_close);
	if (workload != RECONNECT)
		connect_lasting();
	for (int i = optind; i < argc; i++)
		run_step(number_of(argv[i]));
	if (recovery_rate != 0)
		run_recovery();
	/* Abandoned requests would load the server during the next run. */
	while (recovery_rate == 0 && in_flight > 0)
		poll_connections();
	if (*last_message != '\0')
		fprintf(stderr, "last error: %s\n", last_message);
	return 0;
}
