/*
 * origin.c
 *	  --cors and --host-whitelist: what a web page may make its visitor's browser ask of this member.
 *
 * A browser reaches addresses that the page's author cannot, such as localhost.  It sends an Origin
 * with every POST and WebSocket, which the page cannot forge.
 *
 * src/backend/api/front/origin.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <strings.h>

#include "api/front/front.h"
#include "api/services/services.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/match.h"
#include "front_int.h"

#define HOST_BYTES 256

static bool
is_wildcard(const char *list)
{
	return config_list_has(list, "*", 1);
}

static bool
equal_ignoring_case(Bytes left, Bytes right)
{
	return left.length == right.length &&
		   strncasecmp((const char *) left.data, (const char *) right.data, left.length) == 0;
}

/* As in Go, an IPv6 address keeps its brackets if there is no port. */
static Bytes
without_port(Bytes host)
{
	const uint8_t *colon = host.length == 0 ? NULL : memrchr(host.data, ':', host.length);

	if (colon != NULL && host.data[0] == '[' && colon[-1] == ']')
		return (Bytes){host.data + 1, (size_t) (colon - host.data) - 2};
	if (colon != NULL && host.data[0] != '[' &&
		memchr(host.data, ':', host.length) == (const void *) colon)
		host.length = (size_t) (colon - host.data);
	return host;
}

static bool
whitelist_names(Bytes host)
{
	return host.length > 0 &&
		   config_list_has(config.host_whitelist, (const char *) host.data, host.length);
}

bool
http_host_is_allowed(const NetHttp *http)
{
	/* With TLS, the certificate has proved to the client that this is the right server. */
	return http->secured || *config.host_whitelist == '\0' || is_wildcard(config.host_whitelist) ||
		   whitelist_names(without_port(net_http_header(http, "host")));
}

/* ==== this server as the origin ==== */

static bool
urls_have_host(const char *list, const char *host)
{
	ConfigUrl urls[CONFIG_URLS_MAX];
	int count = config_urls(list, urls, CONFIG_URLS_MAX);

	for (int i = 0; i < count; i++)
		if (strcasecmp(urls[i].host, host) == 0)
			return true;
	return false;
}

/* Any other name may belong to the page's author, who has pointed it here (DNS rebinding). */
static bool
is_trusted_host(Bytes host)
{
	bool has_brackets = host.length > 2 && host.data[0] == '[' && host.data[host.length - 1] == ']';
	char name[HOST_BYTES];
	struct in6_addr address;

	if (host.length == 0 || host.length >= sizeof(name))
		return false;
	(void) snprintf(name, sizeof(name), "%.*s", (int) host.length - 2 * has_brackets,
					(const char *) host.data + has_brackets);
	return inet_pton(AF_INET, name, &address) == 1 || inet_pton(AF_INET6, name, &address) == 1 ||
		   strcasecmp(name, "localhost") == 0 || whitelist_names(host) ||
		   urls_have_host(config.advertise_client_urls, name);
}

/* WebSocket libraries send the server's own address, some of them always with "http". */
static bool
is_own_origin(Bytes origin, Bytes host, bool secured, bool has_token)
{
	Bytes name = without_port(host);
	bool has_tls = bytes_strip_prefix(&origin, "https://") || bytes_strip_prefix(&origin, "wss://");

	if (!has_tls && !bytes_strip_prefix(&origin, "http://") &&
		!bytes_strip_prefix(&origin, "ws://"))
		return false;
	/* Without a port, the other scheme means another server on this machine. */
	if (host.length == 0 || (has_tls != secured && name.length == host.length))
		return false;
	return equal_ignoring_case(origin, host) && (secured || has_token || is_trusted_host(name));
}

/* ==== --cors ==== */

/* Browsers omit the default port, whereas etcd requires a port in --cors. */
static Bytes
without_default_port(Bytes origin)
{
	Bytes rest = origin;
	const char *port = bytes_strip_prefix(&rest, "https://")  ? ":443"
					   : bytes_strip_prefix(&rest, "http://") ? ":80"
															  : "";
	size_t length = strlen(port);

	if (rest.length > length && memcmp(rest.data + rest.length - length, port, length) == 0)
		origin.length -= length;
	return origin;
}

static bool
cors_names(Bytes origin)
{
	size_t length;

	if (origin.length == 0 || origin.length > HTTP_ORIGIN_MAX)
		return false;
	for (const char *at = config.cors; *(at += strspn(at, ", ")) != '\0'; at += length)
	{
		length = strcspn(at, ", ");
		if (equal_ignoring_case(without_default_port((Bytes){(const uint8_t *) at, length}),
								without_default_port(origin)))
			return true;
	}
	return false;
}

bool
http_origin_is_allowed(const NetHttp *http, bool has_token)
{
	Bytes origin = net_http_header(http, "origin");

	return origin.data == NULL || is_wildcard(config.cors) || cors_names(origin) ||
		   is_own_origin(origin, net_http_header(http, "host"), http->secured, has_token);
}

bool
front_refuse_origin(NetHttp *http)
{
	static const char refusal[] = "the Origin of this request is not allowed: list it in --cors\n";
	Bytes origin = net_http_header(http, "origin");
	char text[HTTP_ORIGIN_MAX + 1];

	if (http_origin_is_allowed(http, false))
		return false;
	(void) snprintf(text, sizeof(text), "%.*s", (int) origin.length, (const char *) origin.data);
	log_warn("refused a request whose Origin is not in --cors", LOG_TEXT("origin", text));
	net_http_reply(http, 403, TEXT_TYPE NOSNIFF, bytes_of_text(refusal));
	return true;
}

const char *
http_cors_lines(const NetHttp *http, char *lines, size_t size)
{
	Bytes origin = net_http_header(http, "origin");

	lines[0] = '\0';
	if (is_wildcard(config.cors))
		origin = (Bytes){(const uint8_t *) "*", 1};
	else if (!cors_names(origin))
		return lines;
	snprintf(lines, size,
			 "Access-Control-Allow-Methods: POST, GET, OPTIONS, PUT, DELETE\r\n"
			 "Access-Control-Allow-Origin: %.*s\r\n"
			 "Access-Control-Allow-Headers: accept, content-type, authorization\r\n",
			 (int) origin.length, (const char *) origin.data);
	return lines;
}
