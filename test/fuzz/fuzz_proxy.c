/*
 * fuzz_proxy.c
 *	  Any bytes as HTTPS_PROXY, as NO_PROXY, as an endpoint and as a proxy's response.
 *
 * The address of a proxy never comes from its credentials [ctl-9].  Only status 200 opens a tunnel,
 * and the bytes after the response stay in the socket.
 *
 * test/fuzz/fuzz_proxy.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../../src/bin/rusdctl/proxy.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_url(const char *url)
{
	const char *at = strrchr(url, '@');
	Proxy proxy;

	if (proxy_parse(url, &proxy) != NULL)
		return;
	Check((at != NULL) == (*proxy.credentials != '\0'));
	Check(strpbrk(proxy.credentials, "\r\n") == NULL);
	Check(strcmp(proxy.address.host, "localhost") == 0 ||
		  strstr(at != NULL ? at : url, proxy.address.host) != NULL);
}

static void
check_no_proxy(const char *text)
{
	HostPort server;

	(void) proxy_is_bypassed(&(HostPort){"db.example.test", "2379"}, text);
	(void) proxy_is_bypassed(&(HostPort){"192.0.2.1", "2379"}, text);
	(void) proxy_is_bypassed(&(HostPort){"2001:db8::1", "2379"}, text);
	Check(proxy_is_bypassed(&(HostPort){"127.0.0.2", "2379"}, text));
	if (host_port_split(text, strlen(text), &server))
		Check(proxy_is_bypassed(&server, "a, *"));
}

static void
check_response(const uint8_t *data, size_t size)
{
	static const Proxy proxy;
	char rest[4096];
	Stream stream;
	int ends[2];

	Check(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
	size = Min(size, sizeof(rest));
	Check(write(ends[1], data, size) == (ssize_t) size && shutdown(ends[1], SHUT_WR) == 0);
	stream_plain(&stream, ends[0]);
	if (proxy_tunnel(&stream, &proxy, "db:1", &(OutboundWait){0}) == RUSD_OK)
	{
		size_t head = size - (size_t) read(ends[0], rest, sizeof(rest));

		Check(head >= 14 && memcmp(data + 8, " 200", 4) == 0 && data[head - 1] == '\n');
		Check(memmem(data, head - 1, "\r\n\r\n", 4) == NULL);
	}
	outbound_close(&stream);
	close(ends[1]);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = calloc(1, size + 1);

	Check(text != NULL);
	memcpy(text, data, size);
	check_url(text);
	check_no_proxy(text);
	check_response(data, size);
	free(text);
	return 0;
}
