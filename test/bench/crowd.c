/*
 * crowd.c
 *	  Many clients, each with a connection and an address of its own, that watch one key, and come back when they have lost their member.
 *
 *		crowd PORT [-c CLIENTS] [-w WATCHES] [-T CA.pem -C CERT.pem -K KEY.pem]
 *
 * WATCHES are those of one client, all on one stream.  A line is printed whenever one of these has come true, until SIGTERM:
 *
 *		here CLIENTS		all have their watches, or nobody else got in for a while: then those who wait give up
 *		heard CLIENTS		each of their watches has told of a change of the key "crowd"
 *
 * One thread, epoll, nghttp2, OpenSSL.
 *
 * test/bench/crowd.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <signal.h>
#include <unistd.h>

#include "wire.h"

#define READ_BYTES (16 << 10)
#define KEY "crowd"
#define TICK_MS 50
#define MS UINT64_C(1000000)
/* Clients come from 127.0.1.1 up to 127.0.1.250. */
#define FIRST_HOST (INADDR_LOOPBACK + 256)
#define HOSTS 250
/* A client begins again after a second, as gRPC's do, give or take a fifth. */
#define AGAIN_MS 800
#define AGAIN_SPREAD_MS 400
/* If nobody got in for so long, nobody will. */
#define PATIENCE_MS 60000

typedef struct Client
{
	Wire wire; /* its session is NULL while there is no connection */
	size_t sent;
	Buffer in;
	uint64_t created;  /* watches */
	uint64_t again_ns; /* when to connect; 0: it is connected, or has given up */
	bool has_lost;     /* the stream has ended, or a watch has */
} Client;

static int port;
static uint64_t count = 1000, watches = 5;
static char authority[32];
static Client *clients;
static Buffer request; /* creates the watches */
static nghttp2_session_callbacks *callbacks;
static int epoll;
static uint64_t expected;    /* clients that have not given up */
static uint64_t here, heard; /* clients with all their watches; events */
static uint64_t changed_ns;  /* when `here` has changed */
static bool is_told;         /* that they are here */
static volatile sig_atomic_t stop_requested;

/* ---- the stream ---- */

static ssize_t
give_body(nghttp2_session *session, int32_t id, uint8_t *buffer, size_t room, uint32_t *flags,
		  nghttp2_data_source *source, void *user)
{
	Client *client = source->ptr;
	size_t n = Min(room, request.length - client->sent);

	(void) session;
	(void) id;
	(void) flags;
	(void) user;
	memcpy(buffer, request.data + client->sent, n);
	client->sent += n;
	return n == 0 ? NGHTTP2_ERR_DEFERRED : (ssize_t) n;
}

static void
take_response(void *user, Field response)
{
	Client *client = user;

	for (unsigned number; (number = next_field(&response)) != 0;)
	{
		if (number == 3 && response.value != 0 && ++client->created == watches)
		{
			here++;
			changed_ns = wire_now_ns();
		}
		client->has_lost |= number == 4 && response.value != 0;
		heard += number == 11;
	}
}

static int
take_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data, size_t length,
		  void *user)
{
	Client *client = user;

	(void) session;
	(void) flags;
	(void) id;
	take_messages(&client->in, data, length, take_response, client);
	return 0;
}

static int
take_close(nghttp2_session *session, int32_t id, uint32_t error, void *user)
{
	(void) session;
	(void) id;
	(void) error;
	((Client *) user)->has_lost = true;
	return 0;
}

/* ---- clients ---- */

static void
come(Client *client)
{
	nghttp2_nv fields[] = {GRPC_FIELDS("/etcdserverpb.Watch/Watch", authority)};
	nghttp2_data_provider provider = {.source = {.ptr = client}, .read_callback = give_body};
	uint32_t host = FIRST_HOST + (uint32_t) ((uint64_t) (client - clients) % HOSTS);

	client->again_ns = 0;
	wire_open_from(&client->wire, host, port, callbacks, 0, client);
	if (nghttp2_submit_request(client->wire.session, NULL, fields, lengthof(fields), &provider,
							   NULL) < 0)
		die("a request");
	wire_send(&client->wire, epoll, EPOLL_CTL_ADD, client);
}

/* Ends the connection.  again_ns: when the client comes back; 0: never. */
static void
go(Client *client, uint64_t again_ns)
{
	if (client->created == watches)
	{
		here--;
		changed_ns = wire_now_ns();
		is_told = false;
	}
	if (client->wire.session != NULL)
		wire_close(&client->wire);
	free(client->in.data);
	*client = (Client){.again_ns = again_ns};
}

static void
take_turn(Client *client, uint32_t events)
{
	uint64_t number = (uint64_t) (client - clients);

	if (events & ~(uint32_t) EPOLLOUT)
		wire_read(&client->wire, READ_BYTES);
	if (!client->wire.has_ended)
		wire_send(&client->wire, epoll, EPOLL_CTL_MOD, client);
	if (client->wire.has_ended || client->has_lost)
		go(client, wire_now_ns() + (AGAIN_MS + number * 7919 % AGAIN_SPREAD_MS) * MS);
}

/* ---- what is told ---- */

static void
tell(const char *what)
{
	printf("%s %" PRIu64 "\n", what, here);
	fflush(stdout);
}

static void
tell_news(void)
{
	if (!is_told && (here == expected || wire_now_ns() - changed_ns > PATIENCE_MS * MS))
	{
		for (uint64_t i = 0; i < count; i++)
			if (clients[i].created < watches)
				go(&clients[i], 0);
		expected = here;
		heard = 0;
		is_told = true;
		tell("here");
	}
	if (heard > 0 && heard == here * watches)
	{
		heard = 0;
		tell("heard");
	}
}

/* Those whose time has come connect. */
static void
look_at_clock(void)
{
	static uint64_t looked_ns;
	uint64_t now = wire_now_ns();

	if (now - looked_ns < TICK_MS * MS)
		return;
	looked_ns = now;
	for (uint64_t i = 0; i < count; i++)
		if (clients[i].again_ns != 0 && clients[i].again_ns <= now)
			come(&clients[i]);
}

/* ---- the run ---- */

static void
on_stop(int number)
{
	(void) number;
	stop_requested = 1;
}

static void
make_request(void)
{
	uint8_t create[16], message[WIRE_PREFIX_BYTES + 32];
	const uint8_t *end = put_field(create, 1, KEY, strlen(KEY));

	end = put_field(message + WIRE_PREFIX_BYTES, 1, create, (size_t) (end - create));
	for (uint64_t i = 0; i < watches; i++)
		buffer_add(&request, message, put_prefix(message, end));
}

static void
options(int argc, char **argv)
{
	const char *authority_path = NULL, *cert = NULL, *key = NULL;
	int option;

	while ((option = getopt(argc, argv, "c:w:T:C:K:")) != -1)
		switch (option)
		{
			case 'c':
				count = strtoull(optarg, NULL, 10);
				break;
			case 'w':
				watches = strtoull(optarg, NULL, 10);
				break;
			case 'T':
				authority_path = optarg;
				break;
			case 'C':
				cert = optarg;
				break;
			case 'K':
				key = optarg;
				break;
			default:
				exit(2);
		}
	if (optind + 1 != argc)
	{
		fprintf(stderr, "usage: crowd PORT [-c N] [-w N] [-T FILE -C FILE -K FILE]\n");
		exit(2);
	}
	port = atoi(argv[optind]);
	snprintf(authority, sizeof(authority), "127.0.0.1:%d", port);
	if (authority_path != NULL)
		wire_tls(authority_path, cert, key);
}

int
main(int argc, char **argv)
{
	options(argc, argv);
	wire_raise_file_limit();
	make_request();
	epoll = epoll_create1(EPOLL_CLOEXEC);
	clients = calloc(count, sizeof(*clients));
	if (clients == NULL || epoll < 0)
		die("start");
	(void) signal(SIGTERM, on_stop);
	(void) signal(SIGPIPE, SIG_IGN);
	nghttp2_session_callbacks_new(&callbacks);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, take_data);
	nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, take_close);
	expected = count;
	changed_ns = wire_now_ns();
	for (uint64_t i = 0; i < count; i++)
		clients[i].again_ns = changed_ns;
	while (!stop_requested)
	{
		struct epoll_event ready[256];
		int n = epoll_wait(epoll, ready, lengthof(ready), TICK_MS);

		for (int i = 0; i < n; i++)
			take_turn(ready[i].data.ptr, ready[i].events);
		look_at_clock();
		tell_news();
	}
	return 0;
}
