/*
 * connect.c
 *	  Connects to an endpoint, with rusdctl's TLS options and error messages.
 *
 * src/bin/rusdctl/connect.c
 */
#include "rusd_fe.h"

#include <ctype.h>
#include <pthread.h>
#include <stdarg.h>
#include <unistd.h>

#include "connect.h"

char *
error_text(const char *format, ...)
{
	char *out = NULL;
	va_list args;

	va_start(args, format);
	if (vasprintf(&out, format, args) < 0)
		out = NULL;
	va_end(args);
	return out;
}

/* ---- endpoints ---- */

/* Sets *path if the endpoint is a Unix socket. */
static bool
parse_endpoint(Connection *c, const char **path)
{
	static const struct
	{
		const char *prefix;
		bool tls;
		bool is_unix;
	} schemes[] = {{"http://", false, false}, {"https://", true, false}, {"unix://", false, true},
				   {"unixs://", true, true},  {"unix:", false, true},    {"unixs:", true, true}};
	const char *rest = c->endpoint;
	const char *end, *at;

	for (size_t i = 0; i < lengthof(schemes) && rest == c->endpoint; i++)
	{
		if (strncasecmp(rest, schemes[i].prefix, strlen(schemes[i].prefix)) != 0)
			continue;
		rest += strlen(schemes[i].prefix);
		c->tls = schemes[i].tls;
		*path = schemes[i].is_unix ? rest : NULL;
	}
	if (*path != NULL)
		return (*rest != '\0' && strlen(rest) < sizeof(c->server.host)) ||
			   connection_fail(c, "endpoint %s: invalid socket path", c->endpoint);
	if (rest == c->endpoint && strstr(rest, "://") != NULL)
		return connection_fail(c, "endpoint %s: scheme must be http, https, unix or unixs", rest);
	/* Scripts contain whole URLs, of which etcdctl ignores the user, path and query. */
	end = rest + strcspn(rest, "/?#");
	at = memrchr(rest, '@', (size_t) (end - rest));
	if (at != NULL)
		rest = at + 1;
	if (!host_port_split(rest, (size_t) (end - rest), &c->server) || *c->server.port == '\0')
		return connection_fail(c, "endpoint %s: not of the form HOST:PORT", c->endpoint);
	snprintf(c->authority, sizeof(c->authority),
			 strchr(c->server.host, ':') != NULL ? "[%s]:%s" : "%s:%s", c->server.host,
			 c->server.port);
	return true;
}

/* As in Go, an empty variable counts as unset. */
static const char *
getenv_either(const char *upper, const char *lower)
{
	const char *value = getenv(upper);

	if (value == NULL || *value == '\0')
		value = getenv(lower);
	return value != NULL ? value : "";
}

bool
connection_resolve(Connection *c, const char *endpoint, bool tls_by_default, int64_t deadline)
{
	const char *proxy_url = getenv_either("HTTPS_PROXY", "https_proxy");
	const char *path = NULL;
	const HostPort *next_hop;
	const char *error;
	char why[RESOLVE_ERROR_BYTES];

	*c = (Connection){.endpoint = endpoint,
					  .tls = tls_by_default,
					  .server.host = "localhost",
					  .authority = "localhost",
					  .stream.socket = -1};
	if (!parse_endpoint(c, &path))
		return false;
	/* This also exempts Unix sockets, whose host is localhost. */
	c->has_proxy =
		*proxy_url != '\0' && !proxy_is_bypassed(&c->server, getenv_either("NO_PROXY", "no_proxy"));
	if (c->has_proxy && (error = proxy_parse(proxy_url, &c->proxy)) != NULL)
		return connection_fail(c, "HTTPS_PROXY: %s", error);
	next_hop = c->has_proxy ? &c->proxy.address : &c->server;
	c->addresses = path != NULL
					   ? resolve_path(path, why)
					   : resolve_until(next_hop->host, next_hop->port, (uint64_t) deadline, why);
	return c->addresses != NULL || connection_fail(c, "endpoint %s: %s%s", endpoint,
												   c->has_proxy ? "HTTPS_PROXY: " : "", why);
}

/* ---- TLS ---- */

/*
 * Returns NULL if the file can be read, otherwise the reason.  The reason has Go's words, because
 * scripts may look for them.
 */
static char *
unreadable_file_error(const char *file)
{
	char *text;
	char *why;

	if (*file == '\0' || access(file, R_OK) == 0)
		return NULL;
	text = error_text("open %s: %s", file, strerror(errno));
	why = text != NULL ? text + strlen("open ") + strlen(file) + 2 : NULL;
	if (why != NULL)
		*why = (char) tolower((unsigned char) *why);
	return text;
}

char *
connection_load_files(ConnectOptions *o)
{
	TlsOptions tls = {.cert_file = o->cert,
					  .key_file = o->key,
					  .ca_file = o->cacert,
					  .crl_file = "",
					  .skip_verify = o->skip_verify,
					  .allowed_cn = "",
					  .allowed_hostname = "",
					  .cipher_suites = "",
					  .min_version = "",
					  .max_version = ""};
	char message[512];
	char *error = NULL;

	if ((*o->cert == '\0') == (*o->key == '\0'))
		error = unreadable_file_error(o->cert);
	if (error == NULL && *o->cert != '\0')
		error = unreadable_file_error(o->key);
	if (error == NULL)
		error = unreadable_file_error(o->cacert);
	if (error != NULL || o->context != NULL)
		return error;
	if (tls_read_pipes(&tls, NULL, message, sizeof(message)) != RUSD_OK ||
		tls_context_create(&tls, &o->context, message, sizeof(message)) != RUSD_OK)
		return error_text("%s", message);
	if (*message != '\0')
		fprintf(stderr, "Warning: skipped a malformed PEM block: %s\n", message);
	return NULL;
}

/* [ctl-20] A handshake changes its context, so it holds this mutex except while it waits. */
static pthread_mutex_t context_mutex = PTHREAD_MUTEX_INITIALIZER;

static Status
poll_unlocked(const OutboundWait *wait, int socket, int waits, int64_t timeout_ns)
{
	Status status;

	pthread_mutex_unlock(&context_mutex);
	status = outbound_poll(wait, socket, waits, timeout_ns);
	pthread_mutex_lock(&context_mutex);
	return status;
}

static bool
start_tls(Connection *c, ConnectOptions *options, const char *protocol, int64_t deadline)
{
	const char *name = options->server_name != NULL ? options->server_name : c->server.host;
	const OutboundWait wait = {.deadline = deadline, .poll_socket = poll_unlocked};
	Status status;
	char *error;

	pthread_mutex_lock(&context_mutex);
	error = options->context == NULL ? connection_load_files(options) : NULL;
	status = error != NULL
				 ? outbound_fail(&c->stream, RUSD_INVALID, error)
				 : outbound_handshake(&c->stream, options->context, name, protocol, &wait);
	/* After a failure, the stream still refers to the context. */
	if (status != RUSD_OK)
		stream_close(&c->stream);
	pthread_mutex_unlock(&context_mutex);
	free(error);
	c->is_transient = status == RUSD_TIMEOUT;
	return status == RUSD_OK ||
		   connection_fail(c, "TLS with %s: %s", c->endpoint,
						   c->is_transient ? "TLS handshake timed out: see --dial-timeout"
										   : c->stream.error);
}

/* ---- connecting ---- */

static void
disconnect(Connection *c)
{
	if (c->stream.socket >= 0)
		stream_shutdown(&c->stream);
	outbound_close(&c->stream);
}

bool
connection_open(Connection *c, const struct addrinfo *address, ConnectOptions *options,
				const char *protocol, int64_t deadline)
{
	const OutboundWait wait = {.deadline = deadline};
	Status status;

	disconnect(c);
	status = outbound_connect(&c->stream, address, NULL, &wait);
	c->connect_errno = status == RUSD_OK ? 0 : errno;
	if (status == RUSD_OK && c->has_proxy)
		status = proxy_tunnel(&c->stream, &c->proxy, c->authority, &wait);
	c->is_transient = status != RUSD_INVALID;
	if (status != RUSD_OK && c->has_proxy)
	{
		/* If the proxy refuses the connection, the server may still be running. */
		c->connect_errno = EPROTO;
		return connection_fail(c, "could not connect to %s through proxy %s:%s: %s", c->endpoint,
							   c->proxy.address.host, c->proxy.address.port, c->stream.error);
	}
	if (status != RUSD_OK)
		return connection_fail(c, "could not connect to %s: %s", c->endpoint, c->stream.error);
	return !c->tls || start_tls(c, options, protocol, deadline);
}

void
connection_free(Connection *c)
{
	disconnect(c);
	resolve_free(c->addresses);
}
