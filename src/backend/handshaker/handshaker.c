/*
 * handshaker.c
 *	  The process "handshaker": makes the TLS handshakes of many clients at once.
 *
 * A process that shakes hands for the first time needs several times as long as one that has done it
 * before, and more memory.  So backends begin after the handshake, with the keys of their connection.
 *
 * src/backend/handshaker/handshaker.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "handshaker/handshaker.h"
#include "ipc/latch.h"
#include "ipc/process.h"
#include "port/largestatic.h"
#include "session/session.h"
#include "tls/contexts.h"
#include "tls/heap.h"
#include "tls/secured.h"
#include "utils/log.h"
#include "utils/socket.h"

#define NS_PER_MS 1000000
#define EVENTS_MAX 64
/* Takes so many new clients a turn, so that others go on. */
#define ORDERS_A_TURN 4
/* If a client's first message is longer, a backend has to read it. */
#define HELLO_BYTES (16 * 1024)

typedef struct Client
{
	TAILQ_ENTRY(Client) others;
	HandshakeOrder order;
	int socket;
	bool has_begun; /* something was read from the socket */
	Stream stream;
	Secured secured;
} Client;

typedef struct Handshaker
{
	int postmaster;
	int events;                             /* of epoll */
	TAILQ_HEAD(ClientList, Client) clients; /* the oldest first */
	bool is_leaving;                        /* no more clients will come */
} Handshaker;

static void
answer(const Handshaker *handshaker, const HandshakeOrder *order, HandshakeOutcome outcome,
	   const char *peer_name, const int *descriptors)
{
	HandshakeResult result = {
		.slot = order->slot, .generation = order->generation, .outcome = outcome};

	snprintf(result.peer_name, sizeof(result.peer_name), "%s", peer_name);
	/* Waits if the postmaster has many answers to read. */
	while (!socket_pass(handshaker->postmaster, &result, sizeof(result), descriptors,
						handshake_descriptors(result.outcome), 0) &&
		   errno != EPIPE && !stop_requested)
	{
		if (errno == EINTR)
			continue;
		if (result.outcome == HANDSHAKE_OVER)
			break;
		/*
		 * The kernel limits how many descriptors are on their way.  Without any answer the postmaster would
		 * take this process for a broken one, and kill it with all its clients.
		 */
		log_warn("could not serve a connection", LOG_TEXT("remote-addr", order->peer),
				 LOG_ERRNO(errno));
		result.outcome = HANDSHAKE_OVER;
	}
}

static ssize_t
read_hello(const Client *client, uint8_t **bytes, int flags)
{
	*bytes = *LARGE_STATIC(uint8_t[HELLO_BYTES]);
	return recv(client->socket, *bytes, HELLO_BYTES, flags | MSG_DONTWAIT);
}

/* Hands the client back, and forgets it. */
static void
let_go(Handshaker *handshaker, Client *client, HandshakeOutcome outcome)
{
	int keys[2] = {-1, -1};
	uint8_t *unread;

	if (outcome == HANDSHAKE_DONE &&
		(pipe2(keys, O_CLOEXEC) != 0 ||
		 write(keys[1], &client->secured, sizeof(client->secured)) != sizeof(client->secured)))
	{
		log_warn("could not serve a connection", LOG_TEXT("remote-addr", client->order.peer),
				 LOG_ERRNO(errno));
		outcome = HANDSHAKE_OVER;
	}
	stream_close(&client->stream);
	/*
	 * If something stayed unread, the kernel would reset the connection, and the client might not learn why
	 * it is refused.  Many clients send their first request with the end of the handshake.
	 */
	if (outcome == HANDSHAKE_OVER)
		(void) read_hello(client, &unread, 0);
	/* Closing it is not enough, because others have it open, too. */
	(void) epoll_ctl(handshaker->events, EPOLL_CTL_DEL, client->socket, NULL);
	answer(handshaker, &client->order, outcome, client->secured.peer_name,
		   (const int[]){client->socket, keys[0]});
	for (size_t i = 0; i < lengthof(keys); i++)
		if (keys[i] >= 0)
			close(keys[i]);
	close(client->socket);
	TAILQ_REMOVE(&handshaker->clients, client, others);
	explicit_bzero(client, sizeof(*client));
	free(client);
}

/* ---- one handshake ---- */

static HelloKind
look_at_hello(const Client *client, bool has_ended)
{
	uint8_t *bytes;
	ssize_t got = read_hello(client, &bytes, MSG_PEEK);
	HelloKind kind;

	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return has_ended ? HELLO_OTHER : HELLO_BEGINS;
	if (got <= 0)
		return HELLO_OTHER;
	kind = tls_judge_hello(bytes, (size_t) got);
	return kind == HELLO_BEGINS && (has_ended || got == HELLO_BYTES) ? HELLO_OTHER : kind;
}

static Status
begin(Client *client)
{
	Status status = tls_accept(&client->stream, tls_contexts_get(TLS_CLIENTS), client->socket,
							   client->order.peer, client->order.listen_number);

	client->has_begun = true;
	if (status == RUSD_OK)
		tls_hand_over(&client->stream, &client->secured);
	return status;
}

/* Does the next step of a handshake.  `has_ended` tells that the client sends nothing more. */
static void
go_on(Handshaker *handshaker, Client *client, bool has_ended)
{
	HelloKind kind = client->has_begun ? HELLO_FITS : look_at_hello(client, has_ended);
	Status status = RUSD_OK;

	if (kind == HELLO_BEGINS)
		return;
	if (kind == HELLO_OTHER)
	{
		let_go(handshaker, client, HANDSHAKE_LEFT);
		return;
	}
	if (!client->has_begun)
		status = begin(client);
	if (status == RUSD_OK)
		status = stream_handshake(&client->stream);
	if (status != RUSD_AGAIN)
		let_go(handshaker, client,
			   session_judge_handshake(client->order.peer, &client->stream, status)
				   ? HANDSHAKE_DONE
				   : HANDSHAKE_OVER);
}

/* ---- all of them ---- */

static void
take_client(Handshaker *handshaker, const HandshakeOrder *order, int socket)
{
	/* Is told of each change once, because a handshake goes on until the socket has no more. */
	struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET};
	Client *client = calloc(1, sizeof(Client));

	event.data.ptr = client;
	if (client == NULL || epoll_ctl(handshaker->events, EPOLL_CTL_ADD, socket, &event) != 0)
	{
		free(client);
		answer(handshaker, order, HANDSHAKE_LEFT, "", &socket);
		close(socket);
		return;
	}
	client->order = *order;
	client->socket = socket;
	TAILQ_INSERT_TAIL(&handshaker->clients, client, others);
	socket_set_up(socket);
	stream_plain(&client->stream, socket);
}

static void
take_orders(Handshaker *handshaker)
{
	for (int i = 0; i < ORDERS_A_TURN; i++)
	{
		HandshakeOrder order;
		int sockets[SOCKET_PASSED_MAX], count;
		ssize_t got =
			socket_receive_passed(handshaker->postmaster, &order, sizeof(order), sockets, &count);

		if (got == 0)
		{
			/* Answers still go there. */
			(void) epoll_ctl(handshaker->events, EPOLL_CTL_DEL, handshaker->postmaster, NULL);
			handshaker->is_leaving = true;
		}
		if (got <= 0)
			return;
		if (count == 1)
			take_client(handshaker, &order, sockets[0]);
		else /* this process may have no more descriptors */
			answer(handshaker, &order, HANDSHAKE_OVER, "", NULL);
	}
}

/* Ends handshakes that take too long.  Returns how long to sleep until the next one is due, in ms. */
static int
end_late(Handshaker *handshaker)
{
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
	Client *oldest;

	while ((oldest = TAILQ_FIRST(&handshaker->clients)) != NULL &&
		   oldest->order.give_up_ns <= now_ns)
	{
		(void) session_judge_handshake(oldest->order.peer, &oldest->stream, RUSD_DEADLINE_EXCEEDED);
		let_go(handshaker, oldest, HANDSHAKE_OVER);
	}
	return oldest == NULL ? -1 : (int) ((oldest->order.give_up_ns - now_ns) / NS_PER_MS) + 1;
}

/* Does what can be done now.  Returns false if there was nothing. */
static bool
take_events(Handshaker *handshaker)
{
	struct epoll_event events[EVENTS_MAX];
	int count = epoll_wait(handshaker->events, events, EVENTS_MAX, 0);

	for (int i = 0; i < count; i++)
	{
		Client *client = events[i].data.ptr;

		if (client == NULL)
			take_orders(handshaker);
		else
			go_on(handshaker, client, (events[i].events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0);
	}
	return count > 0;
}

does_not_return void
handshaker_main(int postmaster)
{
	struct epoll_event event = {.events = EPOLLIN};
	Handshaker handshaker = {.postmaster = postmaster, .events = epoll_create1(EPOLL_CLOEXEC)};

	TAILQ_INIT(&handshaker.clients);
	tls_heap_leave();
	if (shm_restrict(my_shm, my_slot, 1) != RUSD_OK || handshaker.events < 0 ||
		epoll_ctl(handshaker.events, EPOLL_CTL_ADD, postmaster, &event) != 0)
	{
		log_warn("could not start a handshaker", LOG_ERRNO(errno));
		_exit(1);
	}
	while (!stop_requested && (!handshaker.is_leaving || !TAILQ_EMPTY(&handshaker.clients)))
	{
		int limit_ms = end_late(&handshaker);

		latch_reset(my_latch);
		if (!take_events(&handshaker) && !stop_requested)
			(void) latch_wait_socket(my_latch, handshaker.events, WAIT_READABLE, limit_ms,
									 WAIT_EVENT_HANDSHAKE);
	}
	_exit(0);
}
