/*
 * test_ask.c
 *	  How long one question to another member waits.  The clock is this file's own, and so is TLS, whose handshake never ends.
 *
 * test/unit/replication/test_ask.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <unistd.h>

#include "base/ipc/process.h"
#include "base/port/clock.h"
#include "network/tls/stream.h"
#include "replication/peer/request.h"

#include "../fixtures/cmocka_all.h"

#define TIMEOUT_S 30

static uint64_t now_ns = 1000 * NS_PER_S;

/* ---- what request.c calls ---- */

/* Lets two seconds pass between two looks at the clock. */
static uint64_t
tell_time(const ClockOps *self)
{
	(void) self;
	return now_ns += 2 * NS_PER_S;
}

const ClockOps clock_os = {.monotonic_ns = tell_time, .wall_ns = tell_time};
volatile int stop_requested;

void
stream_plain(Stream *stream, int socket)
{
	*stream =
		(Stream){.socket = socket, .read_waits = STREAM_READABLE, .write_waits = STREAM_WRITABLE};
}

Status
tls_connect(Stream *stream, TlsContext *context, int socket, const char *host, const char *protocol)
{
	(void) context;
	(void) host;
	(void) protocol;
	stream_plain(stream, socket);
	return RUSD_OK;
}

Status
stream_handshake(Stream *stream)
{
	(void) stream;
	return RUSD_AGAIN;
}

void
stream_close(Stream *stream)
{
	(void) stream;
}

ssize_t
tls_read(Stream *stream, uint8_t *buffer, size_t max)
{
	return recv(stream->socket, buffer, max, 0);
}

ssize_t
tls_write(Stream *stream, const uint8_t *data, size_t length)
{
	return send(stream->socket, data, length, MSG_NOSIGNAL);
}

/* ---- the tests ---- */

/*
 * Returns how many seconds a question takes if the other side accepts the connection and says
 * nothing.
 */
static uint64_t
ask_silent(const char *scheme)
{
	static int context;
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t length = sizeof(address);
	PeerHttpRequest question = {.path = "/", .headers = "", .body = ""};
	ConfigUrl url = {.host = "127.0.0.1"};
	char error[PEER_ERROR_SIZE];
	uint64_t began_ns = now_ns;
	int server = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(server, (struct sockaddr *) &address, sizeof(address)), 0);
	assert_int_equal(listen(server, 1), 0);
	assert_int_equal(getsockname(server, (struct sockaddr *) &address, &length), 0);
	snprintf(url.scheme, sizeof(url.scheme), "%s", scheme);
	snprintf(url.port, sizeof(url.port), "%d", ntohs(address.sin_port));
	assert_int_equal(
		peer_http_get(&url, (TlsContext *) (void *) &context, &question, TIMEOUT_S * 1000, error),
		RUSD_IO);
	assert_string_equal(error, "request timed out");
	close(server);
	return (now_ns - began_ns) / NS_PER_S;
}

/* The answer may take the whole time limit.  Connecting and the handshake may not. */
static void
who_cannot_be_reached_is_given_up_early(void **state)
{
	(void) state;
	assert_in_range(ask_silent("http"), TIMEOUT_S, TIMEOUT_S + 10);
	assert_in_range(ask_silent("https"), 5, 5 + 10);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(who_cannot_be_reached_is_given_up_early)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
