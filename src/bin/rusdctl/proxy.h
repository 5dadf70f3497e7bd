/*
 * proxy.h
 *	  Forward proxies: the values of HTTPS_PROXY and NO_PROXY, and HTTP CONNECT tunnels.
 *
 * src/bin/rusdctl/proxy.h
 */
#ifndef RUSDCTL_PROXY_H
#define RUSDCTL_PROXY_H

#include "network/outbound/outbound.h"

#define PROXY_USERINFO_MAX 3072

typedef struct Proxy
{
	HostPort address;
	char credentials[(PROXY_USERINFO_MAX / 3 + 1) * 4 + 1]; /* in base64; "" if there are none */
} Proxy;

/* Reads [SCHEME://][USER[:PASSWORD]@]HOST[:PORT].  Returns NULL, or an error that quotes nothing. */
extern const char *proxy_parse(const char *url, Proxy *proxy);
/* Is the server a loopback address, or in the comma-separated list `no_proxy`? */
extern bool proxy_is_bypassed(const HostPort *server, const char *no_proxy);
/*
 * Turns a connection to the proxy into a tunnel to `authority`.  Returns RUSD_INVALID if another
 * attempt would fail too, as with a wrong password.
 */
extern Status proxy_tunnel(Stream *stream, const Proxy *proxy, const char *authority,
						   const OutboundWait *wait);

#endif /* RUSDCTL_PROXY_H */
