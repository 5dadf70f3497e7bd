/*
 * socket.c
 *	  Socket options for connections, and descriptor passing between processes.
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

/* Ancillary data buffer for SCM_RIGHTS. */
typedef union ControlBuffer
{
	struct cmsghdr header; /* for the alignment */
	char bytes[CMSG_SPACE(SOCKET_FDS_MAX * sizeof(int))];
} ControlBuffer;

bool
socket_send_fds(int socket, const void *message, size_t length, const int *descriptors, int count,
				int flags)
{
	size_t bytes = (size_t) count * sizeof(int);
	struct iovec iov = {.iov_base = (void *) (uintptr_t) message, .iov_len = length};
	struct msghdr msg = {.msg_iov = &iov, .msg_iovlen = 1};
	ControlBuffer control = {.bytes = {0}};

	Check(count <= SOCKET_FDS_MAX);
	if (count > 0)
	{
		msg.msg_control = control.bytes;
		msg.msg_controllen = CMSG_SPACE(bytes);
		control.header = (struct cmsghdr){
			.cmsg_len = CMSG_LEN(bytes), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
		memcpy(CMSG_DATA(&control.header), descriptors, bytes);
	}
	return sendmsg(socket, &msg, flags | MSG_NOSIGNAL) == (ssize_t) length;
}

ssize_t
socket_receive_fds(int socket, void *message, size_t length, int descriptors[static SOCKET_FDS_MAX],
				   int *count)
{
	struct iovec iov = {.iov_base = message, .iov_len = length};
	ControlBuffer control;
	struct msghdr msg = {.msg_iov = &iov,
						 .msg_iovlen = 1,
						 .msg_control = control.bytes,
						 .msg_controllen = sizeof(control.bytes)};
	ssize_t received = recvmsg(socket, &msg, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
	const struct cmsghdr *header = received < 0 ? NULL : CMSG_FIRSTHDR(&msg);

	*count = 0;
	if (header != NULL && header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS)
	{
		size_t bytes = header->cmsg_len - CMSG_LEN(0);

		memcpy(descriptors, CMSG_DATA(header), bytes);
		*count = (int) (bytes / sizeof(int));
	}
	return received;
}
