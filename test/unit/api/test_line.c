/*
 * test_line.c
 *	  When a client is taken for gone: never as long as its kernel answers.
 *
 * test/unit/api/test_line.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../../../src/backend/api/session/line.h"

#include "../fixtures/cmocka_all.h"

#define SECOND UINT64_C(1000000000)
#define LIMIT (20 * SECOND)

/*
 * The other side lives but does not read.  The kernel asks it from time to time whether there is
 * room, and it says no.
 */
static void
closed_window_is_no_silence(void **state)
{
	Line line = {.limit_ns = LIMIT, .next_ns = UINT64_MAX};
	uint64_t now = SECOND;

	(void) state;
	line_sent(&line, now);
	for (int i = 0; i < 100; i++)
	{
		/*
		 * Sometimes the kernel's question has no answer yet.  In the end it asks every two minutes.
		 */
		LineState asked = {.waits = true, .unanswered = i % 7 == 0, .last_heard_ns = i % 6 * LIMIT};

		assert_int_equal(line.next_ns, now + LIMIT);
		now = line.next_ns;
		assert_false(line_judge(&line, asked, now)); /* [session-6] */
	}
	assert_false(line_judge(&line, (LineState){.last_heard_ns = SECOND}, now + LIMIT));
	assert_true(line.next_ns == UINT64_MAX);
}

static void
silence_is_the_end(void **state)
{
	Line line = {.limit_ns = LIMIT, .next_ns = UINT64_MAX};
	LineState silent = {.waits = true, .unanswered = true, .last_heard_ns = 3600 * SECOND};

	(void) state;
	/*
	 * After an hour of silence something was sent a moment ago.  The other side has had no time to
	 * answer yet.
	 */
	line_sent(&line, SECOND);
	assert_false(line_judge(&line, silent, SECOND + LIMIT));
	/* An answer came, and something else was sent since. */
	silent.last_heard_ns = LIMIT - 1;
	assert_false(line_judge(&line, silent, SECOND + 2 * LIMIT));
	silent.last_heard_ns = 2 * LIMIT - 1;
	assert_true(line_judge(&line, silent, SECOND + 3 * LIMIT)); /* [session-6] */
}

/* Asks the kernel about a socket whose other side reads nothing at first, and then everything. */
static void
kernel_is_asked(void **state)
{
	static char bytes[65536];
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
	socklen_t length = sizeof(address);
	int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0),
		server;
	size_t sent = 0, received = 0;
	ssize_t part;
	Line line;

	(void) state;
	assert_int_equal(bind(listener, (struct sockaddr *) &address, length), 0);
	assert_int_equal(listen(listener, 1), 0);
	assert_int_equal(getsockname(listener, (struct sockaddr *) &address, &length), 0);
	assert_int_equal(connect(client, (struct sockaddr *) &address, length), 0);
	server = accept(listener, NULL, NULL);
	assert_true(server >= 0);
	line_set_up(&line, server, 20000);
	while ((part = send(server, bytes, sizeof(bytes), 0)) > 0)
		sent += (size_t) part;
	line_sent(&line, SECOND);
	assert_false(line_is_dead(&line, SECOND + LIMIT));
	assert_int_equal(line.next_ns, SECOND + 2 * LIMIT);
	while (received < sent)
	{
		part = recv(client, bytes, sizeof(bytes), 0);
		assert_true(part > 0);
		received += (size_t) part;
	}
	close(server);
	close(client);
	close(listener);
}

static void
without_a_limit_nobody_looks(void **state)
{
	Line line;
	int pair[2];

	(void) state;
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
	line_set_up(&line, pair[0], 0);
	line_sent(&line, SECOND);
	assert_true(line.next_ns == UINT64_MAX);
	/* For a connection within this machine the kernel is asked only once. */
	line_set_up(&line, pair[0], 20000);
	line_sent(&line, SECOND);
	assert_false(line_is_dead(&line, SECOND + LIMIT));
	line_sent(&line, SECOND + LIMIT);
	assert_true(line.next_ns == UINT64_MAX);
	close(pair[0]);
	close(pair[1]);
}

static int
buffer_size(int socket, int option)
{
	int bytes;

	assert_int_equal(getsockopt(socket, SOL_SOCKET, option, &bytes, &(socklen_t){sizeof(bytes)}),
					 0);
	return bytes;
}

/* Setting a size disables autotuning, which a distant client needs. */
static void
buffer_sizes_are_left_to_the_kernel(void **state)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	int sending = buffer_size(fd, SO_SNDBUF), receiving = buffer_size(fd, SO_RCVBUF);
	Line line;

	(void) state;
	line_set_up(&line, fd, 0);
	line_limit_output(&line, 65536);
	line_limit_input(&line, 1024 * 1024);
	assert_int_equal(buffer_size(fd, SO_SNDBUF), sending);
	assert_int_equal(buffer_size(fd, SO_RCVBUF), receiving);
	close(fd);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(closed_window_is_no_silence),
		cmocka_unit_test(silence_is_the_end),
		cmocka_unit_test(kernel_is_asked),
		cmocka_unit_test(buffer_sizes_are_left_to_the_kernel),
		cmocka_unit_test(without_a_limit_nobody_looks),
	};

	return cmocka_run_group_tests_name("line", tests, NULL, NULL);
}
