/*
 * stand_in.c
 *	  The program of every container image that image_server.py serves.
 *
 * It answers probes.  The variable STAND_IN, which the image sets, makes it exit or ignore them.
 *
 * test/kubernetes/corpus/stand_in.c
 */
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PORTS 6

int
main(void)
{
	static const char response[] = "HTTP/1.0 200 OK\r\n\r\n";
	static const uint16_t ports[PORTS] = {3000, 5432, 6379, 8080, 9090, 9100};
	const char *mode = getenv("STAND_IN");
	struct pollfd listeners[PORTS];
	nfds_t count = 0;

	/* An exec probe or a hook is not process 1. */
	if (getpid() != 1 || mode == NULL || strcmp(mode, "once") == 0)
		return 0;
	if (strcmp(mode, "crashing") == 0)
		return 1;
	signal(SIGTERM, _exit);
	signal(SIGPIPE, SIG_IGN);
	for (int i = 0; i < PORTS && strcmp(mode, "silent") != 0; i++)
	{
		struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(ports[i])};
		int fd = socket(AF_INET, SOCK_STREAM, 0);

		/* Another container of the pod may have the port. */
		if (fd >= 0 && bind(fd, (struct sockaddr *) &address, sizeof(address)) == 0 &&
			listen(fd, 8) == 0)
			listeners[count++] = (struct pollfd){.fd = fd, .events = POLLIN};
	}
	while (poll(listeners, count, -1) >= 0)
	{
		for (nfds_t i = 0; i < count; i++)
		{
			char request[4096];
			int fd = listeners[i].revents != 0 ? accept(listeners[i].fd, NULL, NULL) : -1;

			if (fd < 0)
				continue;
			if (read(fd, request, sizeof(request)) > 0)
				send(fd, response, sizeof(response) - 1, 0);
			close(fd);
		}
	}
	return 1;
}
