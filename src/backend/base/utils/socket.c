/*
 * socket.c
 *	  Sets the options of sockets that connections use; passes descriptors between processes.
 *
 * Runs in any process that has a connection.
 *
 * src/backend/base/utils/socket.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "base/utils/log.h"
#include "base/utils/socket.h"

void
socket_set(int socket, int level, int name, int value)
{
	if (setsockopt(socket, level, name, &value, sizeof(value)) != 0)
		log_debug("could not set a socket option", LOG_INTEGER("option", name), LOG_ERRNO(errno));
}

void
socket_set_up(int socket)
{
	int flags = fcntl(socket, F_GETFL);

	if (flags < 0 || fcntl(socket, F_SETFL, flags | O_NONBLOCK) != 0)
		log_warn("could not make a socket non-blocking", LOG_ERRNO(errno));
	socket_set(socket, IPPROTO_TCP, TCP_NODELAY, 1);
}

/* Room for descriptors beside a message. */
typedef union Passed
{
	struct cmsghdr header; /* for the alignment */
	char bytes[CMSG_SPACE(SOCKET_PASSED_MAX * sizeof(int))];
} Passed;

bool
socket_pass(int socket, const void *message, size_t length, const int *descriptors, int count,
			int flags)
{
	size_t bytes = (size_t) count * sizeof(int);
	struct iovec part = {.iov_base = (void *) (uintptr_t) message, .iov_len = length};
	struct msghdr whole = {.msg_iov = &part, .msg_iovlen = 1};
	Passed passed = {.bytes = {0}};

	Check(count <= SOCKET_PASSED_MAX);
	if (count > 0)
	{
		whole.msg_control = passed.bytes;
		whole.msg_controllen = CMSG_SPACE(bytes);
		passed.header = (struct cmsghdr){
			.cmsg_len = CMSG_LEN(bytes), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
		memcpy(CMSG_DATA(&passed.header), descriptors, bytes);
	}
	return sendmsg(socket, &whole, flags | MSG_NOSIGNAL) == (ssize_t) length;
}

ssize_t
socket_receive_passed(int socket, void *message, size_t length,
					  int descriptors[static SOCKET_PASSED_MAX], int *count)
{
	struct iovec part = {.iov_base = message, .iov_len = length};
	Passed passed;
	struct msghdr whole = {.msg_iov = &part,
						   .msg_iovlen = 1,
						   .msg_control = passed.bytes,
						   .msg_controllen = sizeof(passed.bytes)};
	ssize_t got = recvmsg(socket, &whole, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
	const struct cmsghdr *header = got < 0 ? NULL : CMSG_FIRSTHDR(&whole);

	*count = 0;
	if (header != NULL && header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS)
	{
		size_t bytes = header->cmsg_len - CMSG_LEN(0);

		memcpy(descriptors, CMSG_DATA(header), bytes);
		*count = (int) (bytes / sizeof(int));
	}
	return got;
}
