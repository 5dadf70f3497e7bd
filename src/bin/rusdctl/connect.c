/*
 * connect.c
 *	  A byte stream to a server: TCP or a unix socket, plain or in TLS, with deadlines.
 *
 * The socket does not block.  All waiting is done in wait_for_any().  src/backend/network/tls does the TLS.
 *
 * src/bin/rusdctl/connect.c
 */
#include "rusd_fe.h"

#include <ctype.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/port/resolve.h"
#include "connect.h"
#include "network/tls/stream.h"

#define NS_PER_S 1000000000

struct Connection
{
	Stream stream;
	bool has_certificate;
	bool answered; /* the server has sent something */
	char authority[320];
};

int64_t
client_now(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t) now.tv_sec * NS_PER_S + now.tv_nsec;
}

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

/*
 * Splits a text such as "[::1]:2379" into host and port.  ":2379" is that port of this machine.
 * Returns false if the text has no port.
 */
static bool
split_host_port(Place *place)
{
	const char *start = place->name;
	size_t length = place->name_length;
	const char *colon = memrchr(start, ':', length);

	if (colon == NULL || colon == start + length - 1 ||
		(size_t) (start + length - colon - 1) >= sizeof(place->port))
		return false;
	memcpy(place->port, colon + 1, (size_t) (start + length - colon - 1));
	place->port[start + length - colon - 1] = '\0';
	length = (size_t) (colon - start);
	if (length == 0)
	{
		start = "localhost";
		length = strlen(start);
	}
	if (*start == '[' && length > 2 && start[length - 1] == ']')
	{
		start++;
		length -= 2;
	}
	if (length >= sizeof(place->host))
		return false;
	memcpy(place->host, start, length);
	place->host[length] = '\0';
	return true;
}

static bool
parse_endpoint(const char *endpoint, bool tls_wanted, Place *place, char **error)
{
	static const struct
	{
		const char *prefix;
		bool tls;
		bool local;
	} schemes[] = {{"http://", false, false}, {"https://", true, false}, {"unix://", false, true},
				   {"unixs://", true, true},  {"unix:", false, true},    {"unixs:", true, true}};

	const char *at;

	memset(place, 0, sizeof(*place));
	place->text = place->name = endpoint;
	place->tls = tls_wanted;
	for (size_t i = 0; i < lengthof(schemes); i++)
	{
		if (strncasecmp(endpoint, schemes[i].prefix, strlen(schemes[i].prefix)) != 0)
			continue;
		place->name = endpoint + strlen(schemes[i].prefix);
		place->tls = schemes[i].tls;
		place->local = schemes[i].local;
		break;
	}
	if (place->local)
	{
		size_t length = strlen(place->name);

		if (length > 0 && length < sizeof(place->host))
		{
			memcpy(place->host, place->name, length);
			return true;
		}
		*error = error_text("endpoint %s: invalid socket path", endpoint);
		return false;
	}
	if (strstr(endpoint, "://") != NULL && place->name == endpoint)
	{
		*error = error_text("endpoint %s: scheme must be http, https, unix or unixs", endpoint);
		return false;
	}
	/*
	 * People copy whole URLs into scripts, and etcdctl passes over the user, the path and the query
	 * of a URL.
	 */
	place->name_length = strcspn(place->name, "/?#");
	at = memrchr(place->name, '@', place->name_length);
	if (at != NULL)
	{
		place->name_length -= (size_t) (at + 1 - place->name);
		place->name = at + 1;
	}
	if (split_host_port(place))
		return true;
	*error = error_text("endpoint %s: not of the form HOST:PORT", endpoint);
	return false;
}

bool
place_find(Place *place, const char *text, bool tls_wanted, int64_t deadline, char **error)
{
	char why[RESOLVE_ERROR_BYTES];

	if (!parse_endpoint(text, tls_wanted, place, error))
		return false;
	place->next = place->found =
		place->local ? resolve_path(place->host, why)
					 : resolve_until(place->host, place->port, (uint64_t) deadline, why);
	for (const struct addrinfo *a = place->found; a != NULL; a = a->ai_next)
		place->left++;
	if (place->found == NULL)
		*error = error_text("endpoint %s: %s", text, why);
	return place->found != NULL;
}

void
place_forget(Place *place)
{
	resolve_free(place->found);
	place->found = NULL;
}

/* ---- connecting ---- */

/*
 * Waits for the socket and for the other descriptors.  Returns TRANSFER_DONE if the socket is
 * ready, or if the next call on it will report an error.
 */
static Transfer
wait_for_any(int fd, short events, const Patience *patience)
{
	struct pollfd all[1 + MAX_OTHERS] = {{.fd = fd, .events = events}};

	Assert(patience->other_count <= MAX_OTHERS);
	if (patience->other_count > 0)
		memcpy(all + 1, patience->others, patience->other_count * sizeof(*all));
	for (;;)
	{
		int64_t left = Max(patience->deadline - client_now(), 0);
		struct timespec time = {.tv_sec = left / NS_PER_S, .tv_nsec = left % NS_PER_S};
		int n = ppoll(all, 1 + patience->other_count, &time, NULL);

		if (n > 0)
			return all[0].revents != 0 ? TRANSFER_DONE : TRANSFER_OTHER;
		if (n < 0 && errno != EINTR)
			return TRANSFER_DONE;
		if (n == 0 && client_now() >= patience->deadline)
			return TRANSFER_LATE;
	}
}

static bool
wait_for_socket(int fd, short events, int64_t deadline)
{
	return wait_for_any(fd, events, &(Patience){.deadline = deadline}) == TRANSFER_DONE;
}

static bool
connect_wait_connected(void *deadline, int fd)
{
	return wait_for_socket(fd, POLLOUT, *(const int64_t *) deadline);
}

/* Connects to the next address of the place.  Returns the socket, or -1 with errno. */
static int
client_connect_next(Place *place, int64_t deadline)
{
	const struct addrinfo *address = place->next;
	int fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int one = 1;

	place->left--;
	place->next = address->ai_next;
	if (fd < 0)
		return -1;
	if (!resolve_connect(fd, address, connect_wait_connected, &deadline))
	{
		int error = errno;

		close(fd);
		errno = error;
		return -1;
	}
	/*
	 * TCP_NODELAY only makes small requests faster, so an error is ignored.  For a unix socket, this
	 * call always fails.
	 */
	(void) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	return fd;
}

/* ---- TLS ---- */

/*
 * Returns NULL if the file can be read, otherwise the reason.  The reason has Go's words, because
 * scripts may look for them.
 */
static char *
client_connect_unreadable(const char *file)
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
		error = client_connect_unreadable(o->cert);
	if (error == NULL && *o->cert != '\0')
		error = client_connect_unreadable(o->key);
	if (error == NULL)
		error = client_connect_unreadable(o->cacert);
	if (error != NULL || o->context != NULL)
		return error;
	if (tls_read_pipes(&tls, NULL, message, sizeof(message)) != RUSD_OK ||
		tls_context_create(&tls, &o->context, message, sizeof(message)) != RUSD_OK)
		return error_text("%s", message);
	if (*message != '\0')
		fprintf(stderr, "Warning: skipped a malformed PEM block: %s\n", message);
	return NULL;
}

/* Returns NULL or an error.  Sets *late if the deadline has passed. */
static char *
begin_tls(Connection *c, int fd, const char *name, ConnectOptions *options, int64_t deadline,
		  bool *late)
{
	char *error = options->context == NULL ? connection_load_files(options) : NULL;
	Status status;

	if (error != NULL)
		return error;
	if (tls_connect(&c->stream, options->context, fd, name,
					options->protocol != NULL ? options->protocol : "h2") != RUSD_OK)
		return error_text("out of memory");
	while ((status = stream_handshake(&c->stream)) == RUSD_AGAIN)
	{
		if (!wait_for_socket(fd, c->stream.read_waits == STREAM_READABLE ? POLLIN : POLLOUT,
							 deadline))
		{
			*late = true;
			return error_text("TLS handshake timed out: see --dial-timeout");
		}
	}
	if (status == RUSD_OK)
		return NULL;
	return error_text("%s", c->stream.error);
}

/* ---- a connection ---- */

Connection *
connection_open(Place *place, ConnectOptions *options, int64_t deadline, bool *absent, char **error)
{
	Connection *c = calloc(1, sizeof(*c));
	const char *name;
	int fd;

	*absent = false;
	if (c == NULL)
	{
		*error = error_text("out of memory");
		return NULL;
	}
	fd = client_connect_next(place, deadline);
	place->error = fd < 0 ? errno : 0;
	if (fd < 0)
	{
		*absent = true;
		*error = error_text("could not connect to %s: %s", place->text, strerror(errno));
		free(c);
		return NULL;
	}
	stream_plain(&c->stream, fd);
	if (place->local)
		snprintf(c->authority, sizeof(c->authority), "localhost");
	else
		snprintf(c->authority, sizeof(c->authority), "%s%.*s",
				 *place->name == ':' ? place->host : "", (int) place->name_length, place->name);
	if (!place->tls)
		return c;
	name = options->server_name != NULL ? options->server_name
		   : place->local               ? "localhost"
										: place->host;
	c->has_certificate = *options->cert != '\0';
	*error = begin_tls(c, fd, name, options, deadline, absent);
	if (*error != NULL)
	{
		char *why = *error;

		*error = error_text("TLS with %s: %s", place->text, why);
		free(why);
		connection_close(c);
		return NULL;
	}
	return c;
}

void
connection_close(Connection *c)
{
	if (c == NULL)
		return;
	stream_shutdown(&c->stream);
	close(c->stream.socket);
	stream_close(&c->stream);
	free(c);
}

const char *
connection_authority(const Connection *c)
{
	return c->authority;
}

bool
connection_is_tls(const Connection *c)
{
	return c->stream.has_tls;
}

/* ---- bytes ---- */

/*
 * With TLS 1.3, a server checks the client's certificate after the handshake.  If it then closes
 * the connection, its reason may get lost, so the text names the certificate as a possible cause.
 */
static char *
why_lost(const Connection *c, const char *why)
{
	if (!c->stream.has_tls || c->answered)
		return error_text("connection to %s lost: %s", c->authority, why);
	return error_text("connection to %s closed before the server responded: %s; it %s",
					  c->authority, why,
					  c->has_certificate ? "may not accept the certificate of --cert"
										 : "may require a client certificate (--cert, --key)");
}

/* Call this after a failed transfer.  TRANSFER_DONE: try again at once. */
static Transfer
after_error(Connection *c, int waits, const Patience *patience, char **error)
{
	if (errno == EINTR)
		return TRANSFER_DONE;
	if (errno == EAGAIN || errno == EWOULDBLOCK)
		return wait_for_any(c->stream.socket, waits == STREAM_READABLE ? POLLIN : POLLOUT,
							patience);
	*error = why_lost(c, c->stream.has_tls ? c->stream.error : strerror(errno));
	return TRANSFER_FAILED;
}

Transfer
connection_send(Connection *c, const void *data, size_t length, const Patience *patience,
				size_t *done, char **error)
{
	Transfer t = TRANSFER_DONE;

	while (t == TRANSFER_DONE)
	{
		ssize_t n = stream_write(&c->stream, data, length);

		if (n >= 0)
		{
			*done = (size_t) n;
			return TRANSFER_DONE;
		}
		t = after_error(c, c->stream.has_tls ? c->stream.write_waits : STREAM_WRITABLE, patience,
						error);
	}
	return t;
}

Transfer
connection_receive(Connection *c, void *buffer, size_t length, const Patience *patience,
				   size_t *done, char **error)
{
	Transfer t = TRANSFER_DONE;

	while (t == TRANSFER_DONE)
	{
		ssize_t n = stream_read(&c->stream, buffer, length);

		if (n > 0)
		{
			c->answered = true;
			*done = (size_t) n;
			return TRANSFER_DONE;
		}
		if (n == 0)
		{
			*error = why_lost(c, "closed by the server");
			return TRANSFER_FAILED;
		}
		t = after_error(c, c->stream.has_tls ? c->stream.read_waits : STREAM_READABLE, patience,
						error);
	}
	return t;
}
