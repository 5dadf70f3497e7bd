/*
 * config_urls.c
 *	  Reads lists of URLs as etcd does: a URL has a scheme, a host and a port, but no path.
 *
 * Runs in the postmaster and the startup process.
 *
 * src/backend/base/utils/config_urls.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <ctype.h>

#include "base/port/resolve.h"
#include "config_int.h"

const char *
list_next(const char **rest, size_t *length)
{
	const char *item = *rest;

	if (item == NULL)
		return NULL;
	*length = strcspn(item, ",");
	*rest = item[*length] == ',' ? item + *length + 1 : NULL;
	return item;
}

const char *
text_trim(const char *text, size_t *length)
{
	for (; *length > 0 && isspace((unsigned char) *text); (*length)--)
		text++;
	while (*length > 0 && isspace((unsigned char) text[*length - 1]))
		(*length)--;
	return text;
}

/* Returns what follows "://", or NULL if there is no scheme that etcd knows. */
static const char *
take_scheme(ConfigUrl *url)
{
	static const char *const known[] = {"http", "https", "unix", "unixs"};
	const char *colon = strstr(url->text, "://");

	if (colon == NULL)
		return NULL;
	for (size_t i = 0; i < lengthof(known); i++)
	{
		size_t length = strlen(known[i]);

		if ((size_t) (colon - url->text) == length && strncasecmp(url->text, known[i], length) == 0)
		{
			memcpy(url->scheme, known[i], length + 1);
			/*
			 * Like etcd, writes the scheme in lower case.  Otherwise the member ids would differ
			 * from those of etcd, because they are hashes of this text.
			 */
			memcpy(url->text, known[i], length);
			return colon + 3;
		}
	}
	return NULL;
}

static bool
take_host_and_port(const char *rest, ConfigUrl *url)
{
	size_t length = strcspn(rest, "/?#");
	const char *host = rest;
	const char *colon = memrchr(rest, ':', length);
	size_t host_length;
	size_t port_length;

	if (colon == NULL)
		return false;
	host_length = (size_t) (colon - host);
	port_length = length - host_length - 1;
	if (host_length >= 2 && host[0] == '[' && host[host_length - 1] == ']')
	{
		host++;
		host_length -= 2;
	}
	else if (memchr(host, ':', host_length) != NULL || memchr(host, '[', host_length) != NULL)
		return false; /* an IPv6 address needs brackets */
	if (memchr(host, '@', host_length) != NULL || memchr(host, ' ', host_length) != NULL)
		return false;
	if (host_length >= sizeof(url->host) || port_length == 0 || port_length > 5)
		return false;
	memcpy(url->host, host, host_length);
	url->host[host_length] = '\0';
	memcpy(url->port, colon + 1, port_length);
	url->port[port_length] = '\0';
	return strspn(url->port, "0123456789") == port_length && atoi(url->port) <= 65535;
}

bool
config_url_parse(const char *text, size_t length, ConfigUrl *url, char error[CONFIG_ERROR_SIZE])
{
	const char *rest;

	text = text_trim(text, &length);
	*url = (ConfigUrl){.text = ""};
	if (length >= sizeof(url->text))
		return refuse(error, "URL is longer than %d bytes", CONFIG_URL_SIZE - 1);
	memcpy(url->text, text, length);
	rest = take_scheme(url);
	if (rest == NULL)
		return refuse(error, "URL scheme must be http, https, unix, or unixs: %s", url->text);
	if (url->scheme[0] == 'u')
	{
		if (strlen(rest) >= sizeof(url->host))
			return refuse(error, "path of a unix socket is too long: %s", url->text);
		(void) snprintf(url->host, sizeof(url->host), "%s", rest);
		return true;
	}
	if (!take_host_and_port(rest, url))
		return refuse(error, "URL address does not have the form \"host:port\": %s", url->text);
	if (rest[strcspn(rest, "/?#")] != '\0')
		return refuse(error, "URL must not contain a path: %s", url->text);
	/*
	 * Older versions of etcd took brackets around a host that is no IPv6 address, and charts write
	 * them.  But today's clients cannot read such a URL, and members tell it to clients.
	 */
	if (strchr(url->text, '[') != NULL && strchr(url->host, ':') == NULL)
		(void) snprintf(url->text, sizeof(url->text), "%s://%s:%s", url->scheme, url->host,
						url->port);
	return true;
}

/* ---- where a URL leads ---- */

struct addrinfo *
config_url_resolve(const ConfigUrl *url, char error[RESOLVE_ERROR_BYTES])
{
	return url->scheme[0] == 'u' ? resolve_path(url->host, error)
								 : resolve(url->host, url->port, error);
}

const char *
config_url_host(const ConfigUrl *url)
{
	return url->scheme[0] == 'u' ? "localhost" : url->host;
}

const char *
config_url_authority(const ConfigUrl *url, char buffer[CONFIG_URL_SIZE])
{
	if (url->scheme[0] == 'u')
		return config_url_host(url);
	(void) snprintf(buffer, CONFIG_URL_SIZE, strchr(url->host, ':') != NULL ? "[%s]:%s" : "%s:%s",
					url->host, url->port);
	return buffer;
}

/* ---- lists ---- */

int
config_urls_explained(const char *list, ConfigUrl *urls, int max, char error[CONFIG_ERROR_SIZE])
{
	const char *rest = *list != '\0' ? list : NULL;
	const char *item;
	size_t length;
	int count = 0;

	while ((item = list_next(&rest, &length)) != NULL)
	{
		ConfigUrl url;
		bool is_double = false;

		if (!config_url_parse(item, length, &url, error))
			return -1;
		for (int i = 0; urls != NULL && i < count; i++)
			is_double |= strcmp(urls[i].text, url.text) == 0;
		if (urls == NULL || is_double)
			continue;
		if (count == max)
		{
			(void) refuse(error, "more than %d URLs", max);
			return -1;
		}
		urls[count++] = url;
	}
	return count;
}

int
config_urls(const char *list, ConfigUrl *urls, int max)
{
	char error[CONFIG_ERROR_SIZE];

	return config_urls_explained(list, urls, max, error);
}

const char *
config_served_urls(const Config *of)
{
	static char all[CONFIG_SERVED_MAX * CONFIG_URL_SIZE];
	const char *const lists[] = {of->listen_client_urls, of->listen_client_http_urls,
								 of->listen_metrics_urls};
	size_t length = 0;

	all[0] = '\0';
	for (size_t i = 0; i < lengthof(lists) && length < sizeof(all); i++)
	{
		if (*lists[i] != '\0')
			length += (size_t) snprintf(all + length, sizeof(all) - length, "%s%s",
										length == 0 ? "" : ",", lists[i]);
	}
	return all;
}

/* ---- different URLs for the same address ---- */

bool
config_urls_equal(const ConfigUrl *left, const ConfigUrl *right)
{
	char error[RESOLVE_ERROR_BYTES];
	struct addrinfo *l;
	struct addrinfo *r = NULL;
	bool equal;

	if (strcmp(left->text, right->text) == 0)
		return true;
	if (strcmp(left->scheme, right->scheme) != 0 || strcmp(left->port, right->port) != 0)
		return false;
	l = config_url_resolve(left, error);
	if (l != NULL)
		r = config_url_resolve(right, error);
	equal = resolve_meet(l, r);
	resolve_free(l);
	resolve_free(r);
	return equal;
}

bool
config_urls_have_tls(const char *list)
{
	return strcasestr(list, "https://") != NULL || strcasestr(list, "unixs://") != NULL;
}
