/*
 * listen.c
 *	  A client that costs little and listens: watches and keepalives on streams of messages.
 *
 *		listen PORT fanout [-c CONNECTIONS] [-w WATCHES] [-n PUTS] [-m AT-ONCE]   all watch one key, which is put meanwhile
 *		listen PORT hold   [-c CONNECTIONS] [-w WATCHES]                          each watches a key of its own, until SIGTERM
 *		listen PORT follow [-c CONNECTIONS] [-w WATCHES] [-r REVISION]            all watch everything, until the key "~" is put
 *		listen PORT follow [...] -k KEY -e END                                    all watch that range
 *		listen PORT keep   [-c CONNECTIONS] [-l LEASES] [-n KEEPALIVES] [-m AT-ONCE]   grants them, then keeps them alive
 *		listen PORT ...    -t TOKEN                                               as that user
 *
 * WATCHES are those of one connection, all on one stream.  "ready" is printed when all watches or leases are there, then one line
 * of results: name=value ...  One thread, epoll, nghttp2.
 *
 * test/bench/listen.c
 */
#include "rusd.h"

#include <signal.h>
#include <unistd.h>

#include "wire.h"

#define WINDOW (1 << 30)
#define READ_BYTES (256 << 10)
#define LEASE_TTL 3600

typedef enum Mode
{
	MODE_FANOUT,
	MODE_HOLD,
	MODE_FOLLOW,
	MODE_KEEP
} Mode;

struct Connection;

/* A call of any kind. */
typedef struct Stream
{
	struct Connection *connection;
	int32_t id;
	Buffer out; /* messages that are to be sent */
	size_t sent;
	Buffer in;
	bool is_unary;   /* a put or a grant: it is over when it is answered */
	bool is_waiting; /* the library was told that there is nothing to send */
	uint64_t left;   /* follow: watches that have not seen the end */
	uint64_t next;   /* keep: the lease whose turn it is */
} Stream;

typedef struct Connection
{
	Wire wire;
	Stream stream;
} Connection;

static Mode mode;
static int port, connections = 10;
static uint64_t watches = 100, wanted = 10000, at_once = 10, leases = 100000, first_revision;

static char authority[32];
static const char *followed = "a", *followed_end = ""; /* empty: there is no end */
static const char *token = "";                         /* of a user */
static nghttp2_session_callbacks *callbacks;
static int epoll;
static uint64_t created, events, begun, answered, finished;
static double delays_us, worst_us;
static volatile sig_atomic_t stop_requested;

/* ---- sending ---- */

static ssize_t
give_body(nghttp2_session *session, int32_t id, uint8_t *buffer, size_t room, uint32_t *flags,
		  nghttp2_data_source *source, void *user)
{
	Stream *stream = source->ptr;
	size_t n = Min(room, stream->out.length - stream->sent);

	(void) session;
	(void) id;
	(void) user;
	memcpy(buffer, stream->out.data + stream->sent, n);
	stream->sent += n;
	if (stream->sent == stream->out.length)
		stream->sent = stream->out.length = 0;
	if (stream->is_unary && stream->out.length == 0)
		*flags |= NGHTTP2_DATA_FLAG_EOF;
	stream->is_waiting = n == 0 && !stream->is_unary;
	return stream->is_waiting ? NGHTTP2_ERR_DEFERRED : (ssize_t) n;
}

static void
stream_open(Stream *stream, const char *path)
{
	nghttp2_nv fields[] = {GRPC_FIELDS(path, authority), NV("token", token)};
	nghttp2_data_provider provider = {.source = {.ptr = stream}, .read_callback = give_body};

	stream->id = nghttp2_submit_request(stream->connection->wire.session, NULL, fields,
										lengthof(fields) - (*token == '\0'), &provider, stream);
	if (stream->id < 0)
		die("a request");
}

/* at: behind the message that begins WIRE_PREFIX_BYTES after message. */
static void
stream_say(Stream *stream, uint8_t *message, const uint8_t *at)
{
	buffer_add(&stream->out, message, put_prefix(message, at));
	if (!stream->is_waiting)
		return;
	stream->is_waiting = false;
	(void) nghttp2_session_resume_data(stream->connection->wire.session, stream->id);
}

static void
say_watch(Stream *stream, const char *key, const char *range_end, size_t end_length)
{
	uint8_t create[128], message[WIRE_PREFIX_BYTES + 160];
	uint8_t *at = put_field(create, 1, key, strlen(key));

	if (end_length > 0)
		at = put_field(at, 2, range_end, end_length);
	at = put_number(at, 3, first_revision);
	at = put_field(message + WIRE_PREFIX_BYTES, 1, create, (size_t) (at - create));
	stream_say(stream, message, at);
}

static void
say_watches(Stream *stream, uint64_t number)
{
	char key[32];

	for (uint64_t i = 0; i < watches; i++)
	{
		snprintf(key, sizeof(key), "idle%" PRIu64, number * watches + i);
		if (mode == MODE_FOLLOW)
			say_watch(stream, followed, followed_end, Max(strlen(followed_end), 1));
		else
			say_watch(stream, mode == MODE_HOLD ? key : "watched", NULL, 0);
	}
	stream->left = watches;
}

static void
say_keepalive(Stream *stream)
{
	uint8_t message[WIRE_PREFIX_BYTES + 16];

	if (begun == wanted)
		return;
	begun++;
	stream_say(stream, message,
			   put_number(message + WIRE_PREFIX_BYTES, 1, 1 + stream->next % leases));
	stream->next += (uint64_t) connections;
}

/* A put whose value is the present time, or a grant. */
static void
begin_unary(Connection *connection)
{
	Stream *stream = calloc(1, sizeof(*stream));
	uint8_t message[WIRE_PREFIX_BYTES + 64];
	uint8_t *at = message + WIRE_PREFIX_BYTES;
	uint64_t now = wire_now_ns();

	if (stream == NULL)
		die("calloc");
	begun++;
	stream->connection = connection;
	stream->is_unary = true;
	if (mode == MODE_KEEP)
		at = put_number(put_number(at, 1, LEASE_TTL), 2, begun);
	else
		at = put_field(put_field(at, 1, "watched", 7), 2, &now, sizeof(now));
	stream_say(stream, message, at);
	stream_open(stream,
				mode == MODE_KEEP ? "/etcdserverpb.Lease/LeaseGrant" : "/etcdserverpb.KV/Put");
}

/* ---- what comes ---- */

/* Counts the event; true: it is that of the key "~". */
static bool
take_event(Field event)
{
	bool is_last = false;

	events++;
	for (unsigned number; (number = next_field(&event)) != 0;)
	{
		Field kv = inside(&event);

		if (number != 2)
			continue;
		while ((number = next_field(&kv)) != 0)
		{
			is_last |= number == 1 && kv.length == 1 && *kv.data == '~';
			if (mode == MODE_FANOUT && number == 5 && kv.length == sizeof(uint64_t))
			{
				uint64_t put_ns;
				double took;

				memcpy(&put_ns, kv.data, sizeof(put_ns));
				took = (double) (wire_now_ns() - put_ns) / 1e3;
				delays_us += took;
				worst_us = Max(worst_us, took);
			}
		}
	}
	return is_last;
}

static void
take_watch_response(Stream *stream, Field response)
{
	for (unsigned number; (number = next_field(&response)) != 0;)
	{
		if (number == 3)
			created += response.value;
		if (number == 4 && response.value != 0)
		{
			fprintf(stderr, "listen: a watch was cancelled\n");
			exit(1);
		}
		if (number == 11 && take_event(inside(&response)) && --stream->left == 0)
			finished++;
	}
}

static void
take_keepalive(Stream *stream, Field response)
{
	bool is_alive = false;

	for (unsigned number; (number = next_field(&response)) != 0;)
		is_alive |= number == 3 && response.value > 0;
	if (!is_alive)
	{
		fprintf(stderr, "listen: a lease is gone\n");
		exit(1);
	}
	answered++;
	say_keepalive(stream);
}

static void
take_message(void *user, Field message)
{
	if (mode == MODE_KEEP)
		take_keepalive(user, message);
	else
		take_watch_response(user, message);
}

static int
take_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data, size_t length,
		  void *user)
{
	Stream *stream = nghttp2_session_get_stream_user_data(session, id);

	(void) flags;
	(void) user;
	if (stream != NULL && !stream->is_unary)
		take_messages(&stream->in, data, length, take_message, stream);
	return 0;
}

static int
take_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
			size_t name_length, const uint8_t *value, size_t value_length, uint8_t flags,
			void *user)
{
	(void) session;
	(void) frame;
	(void) flags;
	(void) user;
	if (name_length == 11 && memcmp(name, "grpc-status", 11) == 0 &&
		(value_length != 1 || *value != '0'))
	{
		fprintf(stderr, "listen: a call failed with status %.*s\n", (int) value_length,
				(const char *) value);
		exit(1);
	}
	return 0;
}

static int
take_close(nghttp2_session *session, int32_t id, uint32_t error, void *user)
{
	Stream *stream = nghttp2_session_get_stream_user_data(session, id);

	(void) user;
	if (stream == NULL || !stream->is_unary || error != 0)
		die("a stream ended");
	answered++;
	if (begun < (mode == MODE_KEEP ? leases : wanted))
		begin_unary(stream->connection);
	free(stream->out.data);
	free(stream);
	return 0;
}

/* ---- the run ---- */

static void
connection_open(Connection *connection)
{
	wire_open(&connection->wire, port, callbacks, WINDOW, connection);
	connection->stream = (Stream){.connection = connection};
}

/* Until it holds, or SIGTERM. */
static void
run(bool (*is_over)(void))
{
	while (!is_over() && !stop_requested)
	{
		struct epoll_event ready[64];
		int n = epoll_wait(epoll, ready, lengthof(ready), 30000);

		if (n == 0 && mode != MODE_HOLD)
		{
			fprintf(stderr, "listen: nothing for 30 s, %" PRIu64 " events, %" PRIu64 " answers\n",
					events, answered);
			exit(1);
		}
		for (int i = 0; i < n; i++)
		{
			Connection *connection = ready[i].data.ptr;

			if (ready[i].events & ~(uint32_t) EPOLLOUT)
				wire_read(&connection->wire, READ_BYTES);
			wire_send(&connection->wire, epoll, EPOLL_CTL_MOD, connection);
		}
	}
}

static bool
all_created(void)
{
	return created == (uint64_t) connections * watches;
}

static bool
all_granted(void)
{
	return answered == leases;
}

static bool
is_finished(void)
{
	switch (mode)
	{
		case MODE_FANOUT:
			return events == wanted * watches * (uint64_t) connections;
		case MODE_FOLLOW:
			return finished == (uint64_t) connections;
		case MODE_KEEP:
			return answered == wanted;
		case MODE_HOLD:
		default:
			return false;
	}
}

static void
tell_ready(void)
{
	begun = answered = 0;
	puts("ready");
	fflush(stdout);
}

/* Unary calls on a connection of their own. */
static void
begin_writer(Connection *writer, uint64_t most)
{
	connection_open(writer);
	for (uint64_t i = 0; i < at_once && begun < most; i++)
		begin_unary(writer);
	wire_send(&writer->wire, epoll, EPOLL_CTL_ADD, writer);
}

static void
open_all(Connection *all, const char *path)
{
	for (int i = 0; i < connections; i++)
	{
		Stream *stream = &all[i].stream;

		connection_open(&all[i]);
		if (mode != MODE_KEEP)
			say_watches(stream, (uint64_t) i);
		stream->next = (uint64_t) i;
		for (uint64_t k = 0; mode == MODE_KEEP && k < at_once; k++)
			say_keepalive(stream);
		stream_open(stream, path);
		wire_send(&all[i].wire, epoll, EPOLL_CTL_ADD, &all[i]);
	}
}

static void
on_stop(int number)
{
	(void) number;
	stop_requested = 1;
}

static void
options(int argc, char **argv)
{
	static const char *const names[] = {"fanout", "hold", "follow", "keep"};
	int option;

	for (mode = 0; argc > 2 && mode < lengthof(names) && strcmp(argv[2], names[mode]) != 0;)
		mode++;
	if (argc < 3 || mode == lengthof(names))
	{
		fprintf(stderr, "usage: listen PORT fanout|hold|follow|keep [-c N] [-w N] [-n N] [-m N] "
						"[-l N] [-r N] [-t TOKEN] [-k KEY] [-e END]\n");
		exit(2);
	}
	port = atoi(argv[1]);
	snprintf(authority, sizeof(authority), "127.0.0.1:%s", argv[1]);
	optind = 3;
	while ((option = getopt(argc, argv, "c:w:n:m:l:r:t:k:e:")) != -1)
	{
		uint64_t value = optarg != NULL ? strtoull(optarg, NULL, 10) : 0;

		switch (option)
		{
			case 'c':
				connections = (int) value;
				break;
			case 'w':
				watches = value;
				break;
			case 'n':
				wanted = value;
				break;
			case 'm':
				at_once = value;
				break;
			case 'l':
				leases = value;
				break;
			case 'r':
				first_revision = value;
				break;
			case 'k':
				followed = optarg;
				break;
			case 'e':
				followed_end = optarg;
				break;
			case 't':
				token = optarg;
				break;
			default:
				exit(2);
		}
	}
}

int
main(int argc, char **argv)
{
	Connection *all, writer = {0};
	uint64_t began;
	double seconds;

	options(argc, argv);
	epoll = epoll_create1(EPOLL_CLOEXEC);
	all = calloc((size_t) connections, sizeof(*all));
	if (all == NULL || epoll < 0)
		die("start");
	(void) signal(SIGTERM, on_stop);
	(void) signal(SIGPIPE, SIG_IGN);
	nghttp2_session_callbacks_new(&callbacks);
	nghttp2_session_callbacks_set_on_header_callback(callbacks, take_header);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, take_data);
	nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, take_close);
	if (mode == MODE_KEEP)
		begin_writer(&writer, leases);
	else
		open_all(all, "/etcdserverpb.Watch/Watch");
	run(mode == MODE_KEEP ? all_granted : all_created);
	tell_ready();
	began = wire_now_ns();
	if (mode == MODE_KEEP)
		open_all(all, "/etcdserverpb.Lease/LeaseKeepAlive");
	if (mode == MODE_FANOUT)
		begin_writer(&writer, wanted);
	run(is_finished);
	seconds = (double) (wire_now_ns() - began) / 1e9;
	printf("events=%" PRIu64 " answers=%" PRIu64
		   " seconds=%.3f rate=%.0f mean_us=%.1f max_us=%.0f\n",
		   events, answered, seconds, (double) (mode == MODE_KEEP ? answered : events) / seconds,
		   events > 0 ? delays_us / (double) events : 0, worst_us);
	return 0;
}
