/*
 * wire.c
 *	  Connections of the clients that measure.
 *
 * test/bench/wire.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "wire.h"

#define READ_BYTES (256 << 10)
/*
 * Go's clients offer this exchange of keys to every server.  The system's settings for OpenSSL may
 * put another one first, which takes servers several times as long.
 */
#define KEY_EXCHANGE "X25519"

static SSL_CTX *tls; /* NULL: plain text */

uint64_t
wire_now_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t) now.tv_sec * 1000000000 + (uint64_t) now.tv_nsec;
}

does_not_return void
die(const char *what)
{
	fprintf(stderr, "%s: %s\n", what, strerror(errno));
	exit(2);
}

void
wire_raise_file_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
		die("getrlimit");
	limit.rlim_cur = limit.rlim_max;
	if (setrlimit(RLIMIT_NOFILE, &limit) != 0)
		die("setrlimit");
}

does_not_return static void
die_of_tls(const char *what)
{
	fprintf(stderr, "%s: ", what);
	ERR_print_errors_fp(stderr);
	exit(1);
}

void
wire_tls(const char *authority_path, const char *cert, const char *key)
{
	tls = SSL_CTX_new(TLS_client_method());
	if (tls == NULL || SSL_CTX_set1_groups_list(tls, KEY_EXCHANGE) != 1 ||
		SSL_CTX_load_verify_locations(tls, authority_path, NULL) != 1 ||
		(cert != NULL && (SSL_CTX_use_certificate_chain_file(tls, cert) != 1 ||
						  SSL_CTX_use_PrivateKey_file(tls, key, SSL_FILETYPE_PEM) != 1)) ||
		SSL_CTX_set_alpn_protos(tls, (const unsigned char *) "\2h2", 3) != 0)
		die_of_tls("certificates");
	SSL_CTX_set_verify(tls, SSL_VERIFY_PEER, NULL);
	SSL_CTX_set_mode(tls, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
}

static struct sockaddr_in
place_of(uint32_t host, int port)
{
	return (struct sockaddr_in){
		.sin_family = AF_INET, .sin_port = htons((uint16_t) port), .sin_addr = {htonl(host)}};
}

static void
never_block(const Wire *wire)
{
	if (fcntl(wire->fd, F_SETFL, O_NONBLOCK) != 0)
		die("fcntl");
}

/* Binds the socket to the host alone, so that each host has all ports for itself. */
static void
bind_to(const Wire *wire, uint32_t host)
{
	struct sockaddr_in own = place_of(host, 0);
	int one = 1;

	if (setsockopt(wire->fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &one, sizeof(one)) != 0 ||
		bind(wire->fd, (struct sockaddr *) &own, sizeof(own)) != 0)
		die("bind");
}

static void
socket_open(Wire *wire, int port, bool is_small)
{
	struct sockaddr_in server = place_of(INADDR_LOOPBACK, port);
	int one = 1;
	int small = 64 << 10;

	wire->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (wire->fd < 0)
		die("socket");
	if (is_small)
		(void) setsockopt(wire->fd, SOL_SOCKET, SO_RCVBUF, &small, sizeof(small));
	if (wire->host != 0)
	{
		bind_to(wire, wire->host);
		never_block(wire);
	}
	if (connect(wire->fd, (struct sockaddr *) &server, sizeof(server)) != 0 && errno != EINPROGRESS)
	{
		if (wire->host == 0)
			die("connect");
		wire->has_ended = true;
	}
	(void) setsockopt(wire->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	never_block(wire);
	if (tls == NULL)
		return;
	wire->ssl = SSL_new(tls);
	if (wire->ssl == NULL || SSL_set_fd(wire->ssl, wire->fd) != 1)
		die_of_tls("connection");
	SSL_set_connect_state(wire->ssl);
	/* One of many is mostly idle, and then needs no buffers. */
	if (wire->host != 0)
		SSL_set_mode(wire->ssl, SSL_MODE_RELEASE_BUFFERS);
}

void
wire_open(Wire *wire, int port, const nghttp2_session_callbacks *callbacks, int32_t window,
		  void *user)
{
	wire_open_from(wire, 0, port, callbacks, window, user);
}

void
wire_open_from(Wire *wire, uint32_t host, int port, const nghttp2_session_callbacks *callbacks,
			   int32_t window, void *user)
{
	static nghttp2_option *option;
	nghttp2_settings_entry settings[] = {
		{NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
		{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, window == 0 ? 65535 : (uint32_t) window}};

	*wire = (Wire){.host = host};
	socket_open(wire, port, window == 0);
	if (option == NULL && nghttp2_option_new(&option) == 0)
	{
		/* The client takes its time from the cores of the server.  So it neither checks headers nor keeps ended streams. */
		nghttp2_option_set_no_http_messaging(option, 1);
		nghttp2_option_set_no_closed_streams(option, 1);
	}
	if (nghttp2_session_client_new2(&wire->session, callbacks, user, option) != 0)
		die("nghttp2");
	nghttp2_submit_settings(wire->session, NGHTTP2_FLAG_NONE, settings, lengthof(settings));
	if (window != 0)
		nghttp2_session_set_local_window_size(wire->session, NGHTTP2_FLAG_NONE, 0, window);
}

void
wire_close(Wire *wire)
{
	nghttp2_session_del(wire->session);
	SSL_free(wire->ssl);
	close(wire->fd);
	free(wire->kept);
	*wire = (Wire){0};
}

/* As send() and recv() fail. */
static ssize_t
tls_failed(const Wire *wire, const char *what)
{
	if (wire->host == 0)
		die_of_tls(what);
	errno = ECONNRESET;
	return -1;
}

/* As send(); EAGAIN also where TLS must read first (waits_to_read). */
static ssize_t
bytes_send(Wire *wire, const uint8_t *data, size_t length)
{
	int n, error;

	if (wire->ssl == NULL)
		return send(wire->fd, data, length, MSG_NOSIGNAL);
	ERR_clear_error();
	n = SSL_write(wire->ssl, data, (int) length);
	if (n > 0)
		return n;
	error = SSL_get_error(wire->ssl, n);
	if (error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE)
		return tls_failed(wire, "write");
	wire->waits_to_read = error == SSL_ERROR_WANT_READ;
	errno = EAGAIN;
	return -1;
}

/* As recv(). */
static ssize_t
bytes_receive(Wire *wire, uint8_t *buffer, size_t room)
{
	int n, error;

	if (wire->ssl == NULL)
		return recv(wire->fd, buffer, room, 0);
	ERR_clear_error();
	n = SSL_read(wire->ssl, buffer, (int) room);
	if (n > 0)
		return n;
	error = SSL_get_error(wire->ssl, n);
	if (error == SSL_ERROR_ZERO_RETURN)
		return 0;
	if (error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE)
		return tls_failed(wire, "read");
	errno = EAGAIN;
	return -1;
}

/* The next bytes of the session: small frames go out together, one system call for all.  False: there are none. */
static bool
gather(Wire *wire)
{
	static uint8_t gathered[READ_BYTES];
	size_t have = 0;
	const uint8_t *data;
	ssize_t n;

	while (have < sizeof(gathered) / 2 && (n = nghttp2_session_mem_send(wire->session, &data)) > 0)
	{
		memcpy(gathered + have, data, (size_t) n);
		have += (size_t) n;
	}
	wire->unsent = gathered;
	wire->unsent_length = have;
	return have > 0;
}

/* What gather has given belongs to all connections: this one keeps what the socket did not take. */
static void
keep_unsent(Wire *wire)
{
	uint8_t *kept = malloc(wire->unsent_length);

	if (kept == NULL)
		die("malloc");
	memcpy(kept, wire->unsent, wire->unsent_length);
	free(wire->kept);
	wire->unsent = wire->kept = kept;
}

bool
wire_flush(Wire *wire)
{
	wire->waits_to_read = false;
	while (wire->unsent_length > 0 || gather(wire))
	{
		ssize_t n = bytes_send(wire, wire->unsent, wire->unsent_length);

		if (n < 0 && (errno == EAGAIN || errno == EINTR))
		{
			keep_unsent(wire);
			return false;
		}
		if (n < 0)
		{
			if (wire->host == 0)
				die("send");
			wire->has_ended = true;
			return true;
		}
		wire->unsent += n;
		wire->unsent_length -= (size_t) n;
	}
	return true;
}

void
wire_send(Wire *wire, int epoll, int operation, void *data)
{
	bool waits = !wire_flush(wire) && !wire->waits_to_read;
	struct epoll_event event = {.events = waits ? EPOLLIN | EPOLLOUT : EPOLLIN,
								.data = {.ptr = data}};

	if (operation == EPOLL_CTL_MOD && waits == wire->waits_to_write)
		return;
	wire->waits_to_write = waits;
	if (epoll_ctl(epoll, operation, wire->fd, &event) != 0)
		die("epoll_ctl");
}

void
wire_read(Wire *wire, size_t room)
{
	static uint8_t buffer[READ_BYTES];

	/* Of TLS all that is here, for epoll does not tell of it. */
	do
	{
		ssize_t n = bytes_receive(wire, buffer, Min(room, sizeof(buffer)));

		if (n < 0 && (errno == EAGAIN || errno == EINTR))
			return;
		if (n <= 0 && wire->host != 0)
		{
			wire->has_ended = true;
			return;
		}
		if (n <= 0)
		{
			fprintf(stderr, "the server closed a connection\n");
			exit(1);
		}
		wire->read_bytes += (uint64_t) n;
		if (nghttp2_session_mem_recv(wire->session, buffer, (size_t) n) < 0)
		{
			fprintf(stderr, "malformed HTTP/2 from the server\n");
			exit(1);
		}
	} while (wire->ssl != NULL && SSL_pending(wire->ssl) > 0);
}

/* ---- messages ---- */

uint8_t *
put_varint(uint8_t *at, uint64_t value)
{
	while (value >= 0x80)
	{
		*at++ = (uint8_t) (value | 0x80);
		value >>= 7;
	}
	*at++ = (uint8_t) value;
	return at;
}

uint8_t *
put_field(uint8_t *at, unsigned field, const void *data, size_t length)
{
	at = put_varint(at, field << 3 | 2);
	at = put_varint(at, length);
	memcpy(at, data, length);
	return at + length;
}

uint8_t *
put_number(uint8_t *at, unsigned field, uint64_t value)
{
	return value == 0 ? at : put_varint(put_varint(at, field << 3), value);
}

size_t
put_prefix(uint8_t *start, const uint8_t *end)
{
	size_t length = (size_t) (end - start) - WIRE_PREFIX_BYTES;

	start[0] = 0;
	for (int i = 0; i < 4; i++)
		start[1 + i] = (uint8_t) (length >> (24 - 8 * i));
	return length + WIRE_PREFIX_BYTES;
}

static uint64_t
take_varint(Field *field)
{
	uint64_t value = 0;

	for (unsigned shift = 0; field->at < field->end && shift < 64; shift += 7)
	{
		uint8_t byte = *field->at++;

		value |= (uint64_t) (byte & 127) << shift;
		if (byte < 128)
			break;
	}
	return value;
}

unsigned
next_field(Field *field)
{
	uint64_t tag;

	if (field->at >= field->end)
		return 0;
	tag = take_varint(field);
	field->value = take_varint(field);
	if ((tag & 7) == 2)
	{
		field->data = field->at;
		field->length = Min(field->value, (uint64_t) (field->end - field->at));
		field->at += field->length;
	}
	return (unsigned) (tag >> 3);
}

Field
inside(const Field *field)
{
	return (Field){.at = field->data, .end = field->data + field->length};
}

void
buffer_add(Buffer *buffer, const void *data, size_t length)
{
	if (buffer->length + length > buffer->room)
	{
		buffer->room = 2 * (buffer->length + length);
		buffer->data = realloc(buffer->data, buffer->room);
		if (buffer->data == NULL)
			die("realloc");
	}
	memcpy(buffer->data + buffer->length, data, length);
	buffer->length += length;
}

void
take_messages(Buffer *in, const uint8_t *data, size_t length,
			  void (*take)(void *user, Field message), void *user)
{
	size_t done = 0;

	buffer_add(in, data, length);
	while (in->length - done >= WIRE_PREFIX_BYTES)
	{
		const uint8_t *message = in->data + done;
		size_t whole = WIRE_PREFIX_BYTES + ((size_t) message[1] << 24 | (size_t) message[2] << 16 |
											(size_t) message[3] << 8 | message[4]);

		if (in->length - done < whole)
			break;
		take(user, (Field){.at = message + WIRE_PREFIX_BYTES, .end = message + whole});
		done += whole;
	}
	in->length -= done;
	memmove(in->data, in->data + done, in->length);
}
