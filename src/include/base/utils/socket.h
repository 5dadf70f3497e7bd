/*
 * socket.h
 *	  Sets the options of sockets that connections use; passes descriptors between processes.
 *
 * src/include/base/utils/socket.h
 */
#ifndef UTILS_SOCKET_H
#define UTILS_SOCKET_H

/* A failure is only logged, because the connection works without the option. */
extern void socket_set(int socket, int level, int name, int value);
/* Makes the socket non-blocking, and lets TCP send small writes at once. */
extern void socket_set_up(int socket);

#define SOCKET_PASSED_MAX 2

/*
 * Sends a message with descriptors over a unix socket.  `flags` are those of sendmsg().  The descriptors
 * stay open here.  Returns false with errno.
 */
extern bool socket_pass(int socket, const void *message, size_t length, const int *descriptors,
						int count, int flags);
/*
 * Receives such a message, and returns its length.  Sets *count to the number of descriptors that came
 * with it, at most SOCKET_PASSED_MAX.  Returns 0 at the end, and -1 with errno.  Does not wait.
 */
extern ssize_t socket_receive_passed(int socket, void *message, size_t length,
									 int descriptors[static SOCKET_PASSED_MAX], int *count);

#endif /* UTILS_SOCKET_H */
