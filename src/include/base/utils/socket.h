/*
 * socket.h
 *	  Socket options for connections, and descriptor passing between processes.
 *
 * src/include/base/utils/socket.h
 */
#ifndef UTILS_SOCKET_H
#define UTILS_SOCKET_H

/* A failure is only logged, because the connection works without the option. */
extern void socket_set(int socket, int level, int name, int value);
/* Sets O_NONBLOCK and TCP_NODELAY. */
extern void socket_set_up(int socket);

#define SOCKET_FDS_MAX 2

/*
 * Sends a message with descriptors over a unix socket.  `flags` are those of sendmsg().  The descriptors
 * stay open here.  Returns false with errno.
 */
extern bool socket_send_fds(int socket, const void *message, size_t length, const int *descriptors,
							int count, int flags);
/*
 * Receives such a message without blocking.  Sets *count to the number of descriptors received, at
 * most SOCKET_FDS_MAX.  Returns the length, 0 at end of file, or -1 with errno.
 */
extern ssize_t socket_receive_fds(int socket, void *message, size_t length,
								  int descriptors[static SOCKET_FDS_MAX], int *count);

#endif /* UTILS_SOCKET_H */
