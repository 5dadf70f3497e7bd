/*
 * test_line.c
 *	  The options of a client's socket.
 *
 * test/unit/api/test_line.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../../../src/backend/api/session/line.h"

#include "../fixtures/cmocka_all.h"

static int
tcp_option(int socket, int option)
{
	int value;

	assert_int_equal(getsockopt(socket, IPPROTO_TCP, option, &value, &(socklen_t){sizeof(value)}),
					 0);
	return value;
}

/* [session-6] In the worst case, the outage begins just before the first probe. */
static void
idle_connection_survives_four_minutes(void **state)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	Line line;

	(void) state;
	line_set_up(&line, fd);
	assert_in_range((tcp_option(fd, TCP_KEEPCNT) - 1) * tcp_option(fd, TCP_KEEPINTVL), 240, 300);
	assert_int_equal(tcp_option(fd, TCP_USER_TIMEOUT), 0);
	close(fd);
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
	line_set_up(&line, fd);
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
		cmocka_unit_test(idle_connection_survives_four_minutes),
		cmocka_unit_test(buffer_sizes_are_left_to_the_kernel),
	};

	return cmocka_run_group_tests_name("line", tests, NULL, NULL);
}
