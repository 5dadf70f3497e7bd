/*
 * stream.c
 *	  The bytes of a connection through TLS: handshake, read, write, end.
 *
 * For backends, peer processes and tools.
 *
 * src/backend/network/tls/stream.c
 */
#include "rusd.h"

#include <arpa/inet.h>

#include "tls_int.h"

#define CONTROL_RECORDS_MAX 32

/* Records without application data in the current tls_read() or stream_peek(). */
static thread_local int control_records;

void
stream_plain(Stream *stream, int socket)
{
	*stream =
		(Stream){.socket = socket, .read_waits = STREAM_READABLE, .write_waits = STREAM_WRITABLE};
}

static void
let_go_of_context(Stream *stream)
{
	tls_context_destroy(stream->context);
	stream->context = NULL;
}

/*
 * SSL_read_ex() does not return while KeyUpdate messages keep arriving, so one client could stall a
 * whole pooled backend.  A flood is treated as the end of the input.  `arg` is NULL during the
 * handshake.
 */
static void
limit_control_records(int is_write, int version, int type, const void *data, size_t length,
					  SSL *ssl, void *arg)
{
	(void) version;
	(void) data;
	(void) length;
	if (arg != NULL && !is_write && type == SSL3_RT_HEADER &&
		++control_records > CONTROL_RECORDS_MAX)
		SSL_set_shutdown(ssl, SSL_get_shutdown(ssl) | SSL_RECEIVED_SHUTDOWN);
}

static Status
tls_stream_begin(Stream *stream, TlsContext *context, int socket, const char *remote)
{
	stream_plain(stream, socket);
	stream->has_tls = true;
	stream->context = context;
	context->holders++;
	snprintf(stream->remote, sizeof(stream->remote), "%s", remote);
	stream->ssl = SSL_new(context->ssl_context);
	if (stream->ssl == NULL || SSL_set_fd(stream->ssl, socket) != 1)
		return RUSD_NO_MEMORY;
	SSL_set_app_data(stream->ssl, stream);
	SSL_set_msg_callback(stream->ssl, limit_control_records);
	return RUSD_OK;
}

Status
tls_accept(Stream *stream, TlsContext *context, int socket, const char *remote, uint32_t listener)
{
	Status status = tls_stream_begin(stream, context, socket, remote);

	if (status != RUSD_OK)
		return status;
	if (SSL_set_session_id_context(stream->ssl, (const uint8_t *) &listener, sizeof(listener)) != 1)
		return RUSD_NO_MEMORY;
	SSL_set_accept_state(stream->ssl);
	return RUSD_OK;
}

/*
 * Sends the server the host name that we connect to (SNI).  A dot at the end is not part of the
 * name (RFC 6066, section 3).
 */
static bool
say_host(Stream *stream, const char *host)
{
	char name[sizeof(stream->remote)];
	size_t length = strlen(host);
	uint8_t address[16];

	if (inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1)
		return true;
	if (length >= sizeof(name))
		return false;
	memcpy(name, host, length + 1);
	if (length > 1 && name[length - 1] == '.')
		name[length - 1] = '\0';
	return SSL_set_tlsext_host_name(stream->ssl, name) == 1;
}

Status
tls_connect(Stream *stream, TlsContext *context, int socket, const char *host, const char *protocol)
{
	Status status = tls_stream_begin(stream, context, socket, host);
	uint8_t offered[16];
	size_t length = strlen(protocol);

	if (status != RUSD_OK)
		return status;
	if (!say_host(stream, host))
		return RUSD_NO_MEMORY;
	Check(length < sizeof(offered));
	offered[0] = (uint8_t) length;
	memcpy(offered + 1, protocol, length);
	/* SSL_set_alpn_protos() returns 0 on success, unlike most functions of OpenSSL. */
	if (SSL_set_alpn_protos(stream->ssl, offered, (unsigned) length + 1) != 0)
		return RUSD_NO_MEMORY;
	SSL_set_connect_state(stream->ssl);
	return RUSD_OK;
}

Status
stream_handshake(Stream *stream)
{
	int result, error, system_error;
	bool silent;

	if (stream->ssl == NULL)
		return RUSD_OK;
	if (stream->context != NULL)
		trust_trim(stream->context);
	ERR_clear_error();
	result = SSL_do_handshake(stream->ssl);
	if (result == 1)
	{
		/* The key is needed only for the handshake [tls-1]. */
		SSL_certs_clear(stream->ssl);
		let_go_of_context(stream);
		SSL_set_msg_callback_arg(stream->ssl, stream->ssl);
		stream->error[0] = '\0';
		/* poll() does not report bytes that came with the last message of the handshake. */
		stream->pending = SSL_has_pending(stream->ssl) == 1;
		stream->read_waits = STREAM_READABLE;
		return RUSD_OK;
	}
	error = SSL_get_error(stream->ssl, result);
	if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE)
	{
		stream->read_waits = error == SSL_ERROR_WANT_READ ? STREAM_READABLE : STREAM_WRITABLE;
		return RUSD_AGAIN;
	}
	system_error = errno;
	silent = BIO_number_read(SSL_get_rbio(stream->ssl)) == 0;
	stream->failed = true;
	if (error == SSL_ERROR_SSL && !silent)
	{
		const char *reason = tls_library_error();

		stream->got_alert = (SSL_get_shutdown(stream->ssl) & SSL_RECEIVED_SHUTDOWN) != 0;
		if (stream->error[0] == '\0')
			snprintf(stream->error, sizeof(stream->error), "%s", reason);
		return RUSD_INVALID;
	}
	ERR_clear_error();
	snprintf(stream->error, sizeof(stream->error), "%s",
			 error == SSL_ERROR_SYSCALL && system_error != 0 ? strerror(system_error)
															 : "connection closed");
	return silent ? RUSD_END : RUSD_IO;
}

const char *
stream_protocol(const Stream *stream)
{
	const unsigned char *name = NULL;
	unsigned int length = 0;

	if (stream->ssl != NULL)
		SSL_get0_alpn_selected(stream->ssl, &name, &length);
	return length == 2 ? "h2" : length == 8 ? "http/1.1" : "";
}

const char *
stream_cipher(const Stream *stream, char *buffer, size_t size)
{
	*buffer = '\0';
	if (stream->has_tls)
		snprintf(buffer, size, "%s %s%s", SSL_get_version(stream->ssl),
				 SSL_get_cipher_name(stream->ssl), stream_is_resumed(stream) ? " resumed" : "");
	return buffer;
}

bool
stream_is_resumed(const Stream *stream)
{
	return stream->ssl != NULL && SSL_session_reused(stream->ssl) == 1;
}

bool
stream_forbids_h2(const Stream *stream)
{
	const SSL_CIPHER *cipher = stream->ssl == NULL ? NULL : SSL_get_current_cipher(stream->ssl);

	return cipher != NULL && SSL_version(stream->ssl) == TLS1_2_VERSION &&
		   (SSL_CIPHER_is_aead(cipher) == 0 || SSL_CIPHER_get_kx_nid(cipher) != NID_kx_ecdhe);
}

const char *
stream_peer_name(const Stream *stream, char *buffer, size_t size)
{
	const X509 *certificate = stream->ssl == NULL ? NULL : SSL_get0_peer_certificate(stream->ssl);

	*buffer = '\0';
	if (certificate != NULL && SSL_get_verify_result(stream->ssl) == X509_V_OK)
		(void) tls_common_name(certificate, buffer, size);
	return buffer;
}

uint64_t
stream_server_fingerprint(const Stream *stream)
{
	return chain_fingerprint(NULL, SSL_get_peer_cert_chain(stream->ssl));
}

void
stream_peer_serials(const Stream *stream, uint8_t *buffer, size_t size)
{
	const uint8_t *end = buffer + size;
	RevocableWalk walk = {0};

	memset(buffer, 0, size);
	if (stream->ssl == NULL)
		return;
	walk.verified = SSL_get0_verified_chain(stream->ssl);
	walk.presented = SSL_get_peer_cert_chain(stream->ssl);
	for (X509 *certificate; (certificate = next_revocable(&walk)) != NULL;)
	{
		const ASN1_INTEGER *serial = X509_get0_serialNumber(certificate);
		int length = i2d_ASN1_INTEGER(serial, NULL);

		if (length <= 0 || length > UINT8_MAX || length >= end - buffer)
			continue;
		*buffer++ = (uint8_t) length;
		(void) i2d_ASN1_INTEGER(serial, &buffer);
	}
}

/*
 * Turns the result of OpenSSL into a result like that of recv() or send().  If errno is EAGAIN,
 * *waits says what the caller must wait for.
 */
static ssize_t
not_now(Stream *stream, int result, int *waits)
{
	int error = SSL_get_error(stream->ssl, result);

	/* After the peer's close_notify, OpenSSL reports a failed write as the end of the input. */
	if (error == SSL_ERROR_ZERO_RETURN && waits == &stream->write_waits)
		error = SSL_ERROR_SYSCALL;
	switch (error)
	{
		case SSL_ERROR_WANT_READ:
		case SSL_ERROR_WANT_WRITE:
			*waits = error == SSL_ERROR_WANT_READ ? STREAM_READABLE : STREAM_WRITABLE;
			errno = EAGAIN;
			return -1;
		case SSL_ERROR_ZERO_RETURN:
			return 0;
		case SSL_ERROR_SYSCALL:
			stream->failed = true;
			if (errno == 0 || errno == EAGAIN)
				errno = ECONNRESET;
			snprintf(stream->error, sizeof(stream->error), "%s", strerror(errno));
			return -1;
		default:
			stream->failed = true;
			snprintf(stream->error, sizeof(stream->error), "%s", tls_library_error());
			errno = EPROTO;
			return -1;
	}
}

ssize_t
tls_read(Stream *stream, uint8_t *buffer, size_t max)
{
	size_t total = 0;

	stream->pending = false;
	control_records = 0;
	while (total < max && !stream->failed)
	{
		size_t got;
		int result;

		ERR_clear_error();
		result = SSL_read_ex(stream->ssl, buffer + total, max - total, &got);
		if (result == 1)
		{
			total += got;
			control_records--;
			/* Without pending bytes, another SSL_read_ex() would only cost a system call. */
			if (SSL_has_pending(stream->ssl) != 1)
				return (ssize_t) total;
			continue;
		}
		if (total == 0)
			return not_now(stream, result, &stream->read_waits);
		/* Return the bytes that were read.  If there was an error, the next call reports it. */
		stream->pending = SSL_get_error(stream->ssl, result) != SSL_ERROR_WANT_READ;
		return (ssize_t) total;
	}
	if (stream->failed)
	{
		errno = EPROTO;
		return -1;
	}
	stream->pending = true;
	return (ssize_t) total;
}

ssize_t
stream_peek(Stream *stream, uint8_t *buffer, size_t max)
{
	size_t got;
	int result;

	if (!stream->has_tls)
		return recv(stream->socket, buffer, max, MSG_PEEK);
	control_records = 0;
	ERR_clear_error();
	result = SSL_peek_ex(stream->ssl, buffer, max, &got);
	if (result != 1)
		return not_now(stream, result, &stream->read_waits);
	stream->pending = true;
	return (ssize_t) got;
}

ssize_t
tls_write(Stream *stream, const uint8_t *data, size_t length)
{
	size_t total = 0;

	while (total < length && !stream->failed)
	{
		size_t taken;
		int result;

		ERR_clear_error();
		result = SSL_write_ex(stream->ssl, data + total, length - total, &taken);
		if (result == 1)
			total += taken;
		else if (total == 0)
			return not_now(stream, result, &stream->write_waits);
		else
			/*
			 * OpenSSL has not sent the rest yet, but keeps it as a TLS record.  So the caller must
			 * pass the same bytes again in the next call.
			 */
			return (ssize_t) total;
	}
	if (stream->failed)
	{
		errno = EPROTO;
		return -1;
	}
	return (ssize_t) total;
}

void
stream_shutdown(Stream *stream)
{
	if (stream->ssl != NULL && !stream->failed && stream->context == NULL)
	{
		ERR_clear_error();
		(void) SSL_shutdown(stream->ssl);
	}
	(void) shutdown(stream->socket, SHUT_WR);
}

void
stream_close(Stream *stream)
{
	SSL_free(stream->ssl);
	stream->ssl = NULL;
	stream->has_tls = false;
	let_go_of_context(stream);
	stream->failed = true;
}
