/*
 * outbound.c
 *	  Outgoing connections of the server's processes and of rusdctl.
 *
 * Sockets are non-blocking, and all waiting happens in await_socket().
 *
 * src/backend/network/outbound/outbound.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "network/outbound/outbound.h"

/* A signal may set the stop flag just before ppoll() starts. */
#define STOP_CHECK_NS (NS_PER_S / 10)
#define RECEIVE_BYTES (64 * 1024)

bool
host_port_split(const char *text, size_t length, HostPort *result)
{
	const char *colon = length > 0 && text[length - 1] != ']' ? memrchr(text, ':', length) : NULL;
	size_t host_length = colon != NULL ? (size_t) (colon - text) : length;
	size_t port_length = colon != NULL ? length - host_length - 1 : 0;

	if (host_length > 2 && text[0] == '[' && text[host_length - 1] == ']')
	{
		text++;
		host_length -= 2;
	}
	if (host_length >= sizeof(result->host) || port_length >= sizeof(result->port))
		return false;
	*result = (HostPort){.host = ""};
	memcpy(result->host, text, host_length);
	if (colon != NULL)
		memcpy(result->port, colon + 1, port_length);
	if (colon == text)
		snprintf(result->host, sizeof(result->host), "localhost");
	return true;
}

int64_t
outbound_now(void)
{
	return (int64_t) clock_os.monotonic_ns(&clock_os);
}

int64_t
outbound_address_deadline(const struct addrinfo *address, int64_t deadline)
{
	int64_t now = outbound_now();
	int count = 1;

	while ((address = address->ai_next) != NULL)
		count++;
	return now + Max(deadline - now, 0) / count;
}

Status
outbound_fail(Stream *stream, Status status, const char *error)
{
	Assert(status != RUSD_OK && error != stream->error);
	snprintf(stream->error, sizeof(stream->error), "%s", error);
	return status;
}

/* ---- waiting ---- */

Status
outbound_poll(const OutboundWait *wait, int socket, int waits, int64_t timeout_ns)
{
	struct pollfd all[1 + OUTBOUND_OTHERS_MAX] = {
		{.fd = socket, .events = waits == STREAM_WRITABLE ? POLLOUT : POLLIN}};
	int64_t ns = wait->stop != NULL ? Min(timeout_ns, STOP_CHECK_NS) : timeout_ns;
	struct timespec timeout = {.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};

	Check(wait->other_count <= OUTBOUND_OTHERS_MAX);
	for (size_t i = 0; i < wait->other_count; i++)
		all[1 + i] = wait->others[i];
	if (ppoll(all, 1 + wait->other_count, &timeout, NULL) <= 0)
		return RUSD_AGAIN;
	return all[0].revents != 0 ? RUSD_OK : RUSD_STOPPED;
}

/* Polls once more after the deadline, so that a pause of this process is not taken for a timeout. */
static Status
await_socket(Stream *stream, int waits, const OutboundWait *wait)
{
	Status status = RUSD_AGAIN;

	Assert(waits == STREAM_READABLE || waits == STREAM_WRITABLE);
	while (status == RUSD_AGAIN)
	{
		int64_t left = Max(wait->deadline - outbound_now(), 0);

		if (wait->stop != NULL && *wait->stop)
			status = RUSD_STOPPED;
		else if (wait->poll_socket != NULL)
			status = wait->poll_socket(wait, stream->socket, waits, left);
		else
			status = outbound_poll(wait, stream->socket, waits, left);
		if (status == RUSD_AGAIN && left == 0)
			status = RUSD_TIMEOUT;
	}
	return status == RUSD_OK ? RUSD_OK : outbound_fail(stream, status, OUTBOUND_TIMED_OUT);
}

/* Handles the errno of a failed read or write.  Returns RUSD_OK if the call should be repeated. */
static Status
await_retry(Stream *stream, int waits, const OutboundWait *wait)
{
	if (errno == EAGAIN || errno == EINTR)
		return await_socket(stream, waits, wait);
	/* TLS has already stored a more specific reason. */
	return stream->has_tls ? RUSD_IO : outbound_fail(stream, RUSD_IO, strerror(errno));
}

/* ---- connecting ---- */

Status
outbound_connect(Stream *stream, const struct addrinfo *address,
				 bool (*bind_source)(int socket, int family), const OutboundWait *wait)
{
	int fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	Status status = RUSD_OK;
	int error = 0;

	stream_plain(stream, fd);
	if (fd < 0 || (bind_source != NULL && !bind_source(fd, address->ai_family)) ||
		connect(fd, address->ai_addr, address->ai_addrlen) != 0)
		error = errno;
	if (error == EINPROGRESS)
	{
		status = await_socket(stream, STREAM_WRITABLE, wait);
		if (status != RUSD_OK)
			error = ETIMEDOUT;
		else if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)}) != 0)
			error = errno;
	}
	if (error == 0)
	{
		/* This only lowers latency, and always fails on a Unix socket. */
		(void) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
		return RUSD_OK;
	}
	outbound_close(stream);
	status = outbound_fail(stream, status == RUSD_OK ? RUSD_IO : status, strerror(error));
	errno = error;
	return status;
}

Status
outbound_handshake(Stream *stream, TlsContext *context, const char *host, const char *protocol,
				   const OutboundWait *wait)
{
	Status status;

	Assert(stream->socket >= 0 && !stream->has_tls);
	if (context == NULL)
		return outbound_fail(stream, RUSD_INVALID, "no TLS certificate or CA is configured");
	if (tls_connect(stream, context, stream->socket, host, protocol) != RUSD_OK)
		return outbound_fail(stream, RUSD_NO_MEMORY, "out of memory");
	while ((status = stream_handshake(stream)) == RUSD_AGAIN)
		if ((status = await_socket(stream, stream->read_waits, wait)) != RUSD_OK)
			break;
	return status;
}

void
outbound_close(Stream *stream)
{
	stream_close(stream);
	if (stream->socket >= 0)
		close(stream->socket);
	stream->socket = -1;
}

/* ---- bytes ---- */

Status
outbound_send(Stream *stream, Bytes *data, const OutboundWait *wait)
{
	Status status = RUSD_OK;

	while (status == RUSD_OK && data->length > 0)
	{
		ssize_t sent = stream_write(stream, data->data, data->length);

		if (sent >= 0)
			bytes_skip(data, (size_t) sent);
		else
			status = await_retry(stream, stream->write_waits, wait);
	}
	return status;
}

Status
outbound_receive(Stream *stream, void *buffer, size_t size, size_t *length,
				 const OutboundWait *wait)
{
	bool is_late = false;
	ssize_t got;

	Assert(size > 0);
	while ((got = stream_read(stream, buffer, size)) < 0)
	{
		Status status = await_retry(stream, stream->read_waits, wait);

		if (status != RUSD_OK)
			return status;
		/* TLS records without data could keep the socket readable forever. */
		if (is_late)
			return outbound_fail(stream, RUSD_TIMEOUT, OUTBOUND_TIMED_OUT);
		is_late = outbound_now() >= wait->deadline;
	}
	*length = (size_t) got;
	return got > 0 ? RUSD_OK : outbound_fail(stream, RUSD_END, "closed by the server");
}

/* ---- HTTP/1 and HTTP/2 ---- */

Status
outbound_http(Stream *stream, const char *request, char *response, size_t size, size_t *length,
			  const OutboundWait *wait)
{
	Bytes unsent = {(const uint8_t *) request, strlen(request)};
	Status status = outbound_send(stream, &unsent, wait);

	Assert(size > 1);
	*length = 0;
	while (status == RUSD_OK)
	{
		size_t got = 0;

		status = outbound_receive(stream, response + *length, size - 1 - *length, &got, wait);
		*length += got;
		if (*length == size - 1)
			status = outbound_fail(stream, RUSD_INVALID, "response is too long");
	}
	response[*length] = '\0';
	return status == RUSD_END ? RUSD_OK : status;
}

Status
outbound_flush(Stream *stream, NetLink *link, const OutboundWait *wait)
{
	Status status = RUSD_OK;
	Bytes output;

	while (status == RUSD_OK)
	{
		size_t length;

		if (net_link_output(link, &output) != RUSD_OK)
			return outbound_fail(stream, RUSD_INVALID, "could not encode an HTTP/2 frame");
		length = output.length;
		if (length == 0)
			break;
		status = outbound_send(stream, &output, wait);
		net_link_written(link, length - output.length);
	}
	return status;
}

Status
outbound_exchange(Stream *stream, NetLink *link, const OutboundWait *wait)
{
	uint8_t buffer[RECEIVE_BYTES];
	size_t length = 0;
	Status status = outbound_flush(stream, link, wait);

	if (status == RUSD_OK)
		status = outbound_receive(stream, buffer, sizeof(buffer), &length, wait);
	if (status == RUSD_OK && net_link_receive(link, buffer, length) != RUSD_OK)
		return outbound_fail(stream, RUSD_INVALID, "response is not gRPC");
	return status;
}
