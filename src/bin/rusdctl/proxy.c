/*
 * proxy.c
 *	  Forward proxies, by the rules of etcdctl's libraries (gRPC-Go and Go's httpproxy).
 *
 * An error never quotes the proxy's URL or response, because either may contain the password.
 *
 * src/bin/rusdctl/proxy.c
 */
#include "rusd_fe.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <limits.h>

#include "base/utils/base64.h"
#include "base/utils/percent.h"
#include "proxy.h"

#define DIGITS "0123456789"
#define ALPHANUMERIC DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define HOST_CHARACTERS ALPHANUMERIC "-._:%[]"
#define DEFAULT_PORT "443" /* gRPC-Go's, for every scheme */
#define IPV4_MAPPED_BITS 96
#define RESPONSE_BYTES_MAX (64 * 1024)

static bool
consists_of(const char *text, const char *characters)
{
	return *text != '\0' && text[strspn(text, characters)] == '\0';
}

/* ---- HTTPS_PROXY ---- */

const char *
proxy_parse(const char *url, Proxy *proxy)
{
	size_t scheme = strspn(url, ALPHANUMERIC "+-.");
	const char *start = strncmp(url + scheme, "://", 3) == 0 ? url + scheme + 3 : url;
	const char *end = start + strcspn(start, "/?#");
	const char *at = strrchr(start, '@');
	const char *host = at != NULL ? at + 1 : start;
	HostPort *address = &proxy->address;
	char userinfo[PROXY_USERINFO_MAX + 1];
	size_t length = (size_t) (host - start);

	/* After an unescaped "/" in a password, its first part would be taken for the port. */
	if (host > end || length > PROXY_USERINFO_MAX ||
		!host_port_split(host, (size_t) (end - host), address))
		return "not a valid URL";
	if (*address->port == '\0')
		snprintf(address->port, sizeof(address->port), DEFAULT_PORT);
	if (!consists_of(address->host, HOST_CHARACTERS) || !consists_of(address->port, DIGITS) ||
		strtoul(address->port, NULL, 10) > UINT16_MAX)
		return "not a valid URL";
	*proxy->credentials = '\0';
	if (at == NULL)
		return NULL;
	/* etcdctl ignores the scheme, and would send the password of an https:// proxy in the clear. */
	if (start != url && strncasecmp(url, "http://", 7) != 0)
		return "credentials need the scheme http://, because they are sent without TLS";
	length = percent_decode(start, length - 1, userinfo);
	if (memchr(start, ':', (size_t) (at - start)) == NULL)
		userinfo[length++] = ':';
	proxy->credentials[base64_encode(userinfo, length, proxy->credentials)] = '\0';
	return NULL;
}

/* ---- NO_PROXY ---- */

/* Reads the first `length` bytes as an IP address.  IPv4 becomes IPv4-mapped IPv6. */
static bool
parse_ip(const char *text, size_t length, struct in6_addr *ip)
{
	char copy[INET6_ADDRSTRLEN];

	if (length >= sizeof(copy))
		return false;
	snprintf(copy, sizeof(copy), "%.*s", (int) length, text);
	*ip = (struct in6_addr){.s6_addr = {[10] = 0xff, [11] = 0xff}};
	return inet_pton(AF_INET, copy, ip->s6_addr + 12) == 1 || inet_pton(AF_INET6, copy, ip) == 1;
}

/* `network` is an address with an optional prefix length.  IPv6 networks contain no IPv4. */
static bool
network_contains(const char *network, const struct in6_addr *ip)
{
	size_t length = strcspn(network, "/");
	unsigned long bits = 128;
	struct in6_addr base;

	if (!parse_ip(network, length, &base) ||
		IN6_IS_ADDR_V4MAPPED(&base) != IN6_IS_ADDR_V4MAPPED(ip))
		return false;
	if (network[length] == '/')
	{
		bits = consists_of(network + length + 1, DIGITS) ? strtoul(network + length + 1, NULL, 10)
														 : ULONG_MAX;
		bits = Min(bits, 129) + (strchr(network, ':') == NULL ? IPV4_MAPPED_BITS : 0);
	}
	for (unsigned long i = 0; i < Min(bits, 128); i++)
		if ((base.s6_addr[i / 8] ^ ip->s6_addr[i / 8]) & (0x80 >> (i % 8)))
			return false;
	return bits <= 128;
}

/* "a.com" matches itself and its subdomains; ".a.com" and "*.a.com" match only the subdomains. */
static bool
domain_contains(const char *domain, const char *host)
{
	const char *suffix;

	domain += strncmp(domain, "*.", 2) == 0;
	if (*domain == '\0' || strlen(domain) > strlen(host))
		return false;
	suffix = host + strlen(host) - strlen(domain);
	return strcasecmp(suffix, domain) == 0 &&
		   (*domain == '.' || suffix == host || suffix[-1] == '.');
}

/* `ip` is NULL if the server has a name, which is never resolved for this. */
static bool
entry_matches(const char *entry, const HostPort *server, const struct in6_addr *ip)
{
	HostPort pattern;

	if (strcmp(entry, "*") == 0 || (ip != NULL && network_contains(entry, ip)))
		return true;
	if (strchr(entry, '/') != NULL || !host_port_split(entry, strlen(entry), &pattern) ||
		(*pattern.port != '\0' && strcmp(pattern.port, server->port) != 0))
		return false;
	return ip != NULL ? network_contains(pattern.host, ip)
					  : domain_contains(pattern.host, server->host);
}

bool
proxy_is_bypassed(const HostPort *server, const char *no_proxy)
{
	struct in6_addr ip;
	bool is_ip = parse_ip(server->host, strcspn(server->host, "%"), &ip);

	if (is_ip ? network_contains("127.0.0.0/8", &ip) || IN6_IS_ADDR_LOOPBACK(&ip)
			  : strcmp(server->host, "localhost") == 0)
		return true;
	while (*(no_proxy += strspn(no_proxy, ", \t\r\n")) != '\0')
	{
		size_t length = strcspn(no_proxy, ",");
		char entry[sizeof(HostPort)];

		while (isspace((unsigned char) no_proxy[length - 1]) && length > 1)
			length--;
		if ((size_t) snprintf(entry, sizeof(entry), "%.*s", (int) length, no_proxy) <
				sizeof(entry) &&
			entry_matches(entry, server, is_ip ? &ip : NULL))
			return true;
		no_proxy += length;
	}
	return false;
}

/* ---- CONNECT ---- */

/* Reads the response byte by byte, because what follows its empty line belongs to the server. */
static Status
read_status(Stream *stream, int *code, const OutboundWait *wait)
{
	char start[sizeof("HTTP/1.1 200 ")] = "";
	char byte = '\0';
	bool is_line_empty = false;

	for (size_t i = 0; i < RESPONSE_BYTES_MAX; i++)
	{
		Status status = outbound_receive(stream, &byte, 1, &(size_t){0}, wait);

		if (status != RUSD_OK)
			return status;
		if (i < sizeof(start) - 1)
			start[i] = byte;
		if (byte == '\n' && is_line_empty)
		{
			if (strncmp(start, "HTTP/1.", 7) != 0 || start[8] != ' ' ||
				strspn(start + 9, DIGITS) != 3)
				break;
			*code = atoi(start + 9);
			return RUSD_OK;
		}
		is_line_empty = byte == '\n' || (byte == '\r' && is_line_empty);
	}
	return outbound_fail(stream, RUSD_INVALID, "the response is not HTTP");
}

Status
proxy_tunnel(Stream *stream, const Proxy *proxy, const char *authority, const OutboundWait *wait)
{
	char text[sizeof(proxy->credentials) + 1024];
	bool has_credentials = *proxy->credentials != '\0';
	size_t length = (size_t) snprintf(
		text, sizeof(text),
		"CONNECT %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: rusdctl/" RUSD_VERSION_STRING
		"%s%s\r\n\r\n",
		authority, authority, has_credentials ? "\r\nProxy-Authorization: Basic " : "",
		proxy->credentials);
	int code = 0;
	Status status;

	Check(length < sizeof(text));
	/* An endpoint may come from a member list or from DNS, and must not add headers. */
	if (!consists_of(authority, HOST_CHARACTERS))
		return outbound_fail(stream, RUSD_INVALID, "invalid host name");
	status = outbound_send(stream, &(Bytes){(const uint8_t *) text, length}, wait);
	if (status == RUSD_OK)
		status = read_status(stream, &code, wait);
	if (status != RUSD_OK || code == 200)
		return status;
	snprintf(text, sizeof(text), "HTTP status %d%s", code,
			 code == 407 ? ": check the user and password in HTTPS_PROXY" : "");
	/* With these, the proxy is busy or the server is down. */
	return outbound_fail(stream, code >= 500 || code == 408 || code == 429 ? RUSD_IO : RUSD_INVALID,
						 text);
}
