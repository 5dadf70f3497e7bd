/*
 * grpc_headers.c
 *	  Headers of gRPC over HTTP/2: keeps the metadata, finds the method, checks the request.
 *
 * For backends.  Rules: RPC-8 (token), RPC-25 to RPC-28, ERR-9.  Codes, texts and the order of the
 * checks are those of the gRPC library that etcd is built with.
 *
 * src/backend/network/net/grpc_headers.c
 */
#include "rusd.h"

#include "base/utils/match.h"
#include "net_int.h"

/* The longest header whose buffers are kept for the next request. */
#define KNOWN_BYTES 512

#define PSEUDO(name, bit)                                                                          \
	{                                                                                              \
		name, sizeof(name) - 1, bit, 0                                                             \
	}
#define KEPT(name, field)                                                                          \
	{                                                                                              \
		name, sizeof(name) - 1, 0, offsetof(NetStream, field)                                      \
	}

/* What a header is for.  The answers are kept from one request to the next (KnownHeader). */
static const HeaderName header_names[] = {
	PSEUDO(":path", PSEUDO_PATH),
	PSEUDO(":method", PSEUDO_METHOD),
	PSEUDO(":scheme", PSEUDO_SCHEME),
	PSEUDO(":authority", PSEUDO_AUTHORITY),
	KEPT("content-type", content_type),
	KEPT("grpc-timeout", timeout_text),
	KEPT("grpc-encoding", encoding_name),
	KEPT("authorization", authorization),
	KEPT("token", call.token),
	KEPT("hasleader", call.hasleader),
	KEPT("rusd-whole-history", call.whole_history),
	KEPT("client-api-version", call.client_api_version),
	KEPT("user-agent", call.user_agent),
	KEPT("traceparent", call.traceparent),
};

StaticAssert(STREAM_REFS >= lengthof(header_names) - 1,
			 "each of these may be kept, except :scheme");

static const HeaderName *
grpc_names_find_name(nghttp2_vec name)
{
	for (size_t i = 0; i < lengthof(header_names); i++)
	{
		if (text_is(name, header_names[i].text, header_names[i].length))
			return &header_names[i];
	}
	return NULL;
}

/* Are these eight bytes printable ASCII? */
static inline bool
are_printable(const uint8_t *at)
{
	const uint64_t each = UINT64_C(0x0101010101010101);
	uint64_t word;

	memcpy(&word, at, sizeof(word));
	/* The highest bit of a byte is set here if the byte is below 0x20, or above 0x7e. */
	return ((word | (word - each * 0x20) | (word + each)) & each * 0x80) == 0;
}

/*
 * Can this value be written into a line of the log, or into a header of HTTP/1.1?  Nearly all
 * values are printable ASCII, which is quickly seen.
 */
static bool
is_good_value(nghttp2_vec text)
{
	size_t at = 0;

	while (at + 8 <= text.len && are_printable(text.base + at))
		at += 8;
	if (text.len >= 8 && at + 8 > text.len && are_printable(text.base + text.len - 8))
		return true;
	return nghttp2_check_header_value(text.base, text.len) != 0;
}

/*
 * nghttp2's own checks are off, because they refuse an :authority that is the path of a Unix socket
 * (RPC-27).  So this function checks each header by itself.  Only the four pseudo-headers exist,
 * and even a header that gRPC does not need must be valid.  pseudo_header() checks that each
 * pseudo-header comes at most once, and before all ordinary headers.
 */
static bool
is_good_header(const HeaderName *what, nghttp2_vec name, nghttp2_vec value)
{
	if (!is_good_value(value))
		return false;
	return what != NULL || (name.len > 0 && name.base[0] != ':' && !TEXT_IS(name, "connection") &&
							nghttp2_check_header_name(name.base, name.len) != 0);
}

void
grpc_forget_header(KnownHeader *known)
{
	if (known->name != NULL)
	{
		nghttp2_rcbuf_decref(known->name);
		nghttp2_rcbuf_decref(known->value);
	}
	known->name = known->value = NULL;
}

/* Reads a header whose buffers are not those that `known` has. */
static void
grpc_learn_header(KnownHeader *known, nghttp2_rcbuf *name_buffer, nghttp2_rcbuf *value_buffer)
{
	nghttp2_vec name = nghttp2_rcbuf_get_buf(name_buffer);
	nghttp2_vec value = nghttp2_rcbuf_get_buf(value_buffer);

	if (known->name != name_buffer)
	{
		known->what = grpc_names_find_name(name);
		known->is_host = TEXT_IS(name, "host");
	}
	known->is_good = is_good_header(known->what, name, value);
	known->bytes = (uint32_t) Min(name.len + value.len + 32, UINT32_MAX);
	/*
	 * The buffers of a long header are not kept, because an idle connection should need little
	 * memory.
	 */
	grpc_forget_header(known);
	if (known->bytes > KNOWN_BYTES)
		return;
	nghttp2_rcbuf_incref(name_buffer);
	nghttp2_rcbuf_incref(value_buffer);
	known->name = name_buffer;
	known->value = value_buffer;
}

#define PSEUDO_NEEDED (PSEUDO_PATH | PSEUDO_METHOD | PSEUDO_SCHEME)

/* ---- metadata ---- */

/*
 * `refs` cannot overflow, because it has a place for each kind of header that is kept, and only one
 * header of each kind is kept.
 */
static Bytes
grpc_headers_keep(NetStream *stream, nghttp2_rcbuf *value)
{
	nghttp2_vec text = nghttp2_rcbuf_get_buf(value);

	Check(stream->ref_count < STREAM_REFS);
	nghttp2_rcbuf_incref(value);
	stream->refs[stream->ref_count++] = value;
	return (Bytes){text.base, text.len};
}

static void
keep_first(NetStream *stream, Bytes *field, nghttp2_rcbuf *value)
{
	if (field->data == NULL)
		*field = grpc_headers_keep(stream, value);
}

static void
set_method(NetStream *stream, NetMethod method)
{
	stream->call.method = method.method;
	stream->request_stream = method.request_stream;
	if (unlikely(method.is_long_lived))
		stream_mark_long_lived(stream);
}

static void
find_method(NetStream *stream, nghttp2_rcbuf *path)
{
	const NetMethods *methods = &stream->session->methods;
	H2 *h2 = &stream->session->h2;
	Bytes text = grpc_headers_keep(stream, path);
	NetMethod method;

	stream->call.path = (const char *) text.data;
	for (unsigned i = 0; i < PATH_CACHE; i++)
	{
		/*
		 * Compares two paths by their text.  That is seldom needed, because nghttp2 uses the same
		 * buffer each time for a path in the header table.
		 */
		if (h2->paths[i].path == path ||
			(h2->paths[i].path != NULL && text_is(nghttp2_rcbuf_get_buf(h2->paths[i].path),
												  (const char *) text.data, text.length)))
		{
			set_method(stream, h2->paths[i].method);
			return;
		}
	}
	if (methods->find_method == NULL || stream->malformed)
		return;
	method = methods->find_method(methods->arg, stream->call.path);
	set_method(stream, method);
	if (method.method == NULL)
		return;
	if (h2->paths[h2->next_path].path != NULL)
		nghttp2_rcbuf_decref(h2->paths[h2->next_path].path);
	nghttp2_rcbuf_incref(path);
	h2->paths[h2->next_path].path = path;
	h2->paths[h2->next_path].method = method;
	h2->next_path = (h2->next_path + 1) % PATH_CACHE;
}

static void
pseudo_header(NetStream *stream, unsigned which, nghttp2_rcbuf *value)
{
	if (unlikely((stream->pseudo & (which | PSEUDO_OVER)) != 0))
	{
		stream->malformed = true;
		return;
	}
	stream->pseudo |= (uint8_t) which;
	if (which == PSEUDO_PATH)
		find_method(stream, value);
	else if (which == PSEUDO_AUTHORITY)
		stream->authority = grpc_headers_keep(stream, value);
	else if (which == PSEUDO_METHOD)
	{
		stream->method_is_post = TEXT_IS(nghttp2_rcbuf_get_buf(value), "POST");
		if (!stream->method_is_post)
			stream->method = grpc_headers_keep(stream, value);
	}
}

void
grpc_header(NetStream *stream, nghttp2_rcbuf *name, nghttp2_rcbuf *value)
{
	KnownHeader *known = &stream->session->h2.known[stream->headers++ % KNOWN_HEADERS];
	const HeaderName *what;

	if (unlikely(known->name != name || known->value != value))
		grpc_learn_header(known, name, value);
	what = known->what;
	stream->header_bytes += Min(known->bytes, UINT32_MAX - stream->header_bytes);
	stream->malformed |= !known->is_good;
	if (what != NULL && what->pseudo != 0)
	{
		pseudo_header(stream, what->pseudo, value);
		return;
	}
	stream->pseudo |= PSEUDO_OVER;
	if (what != NULL)
	{
		keep_first(stream, (Bytes *) (void *) ((uint8_t *) stream + what->place), value);
		return;
	}
	if (known->is_host && stream->hosts < UINT8_MAX)
		stream->hosts++;
	if (unlikely(stream->session->limits.http_over_h2))
		h2_http_keep(stream, nghttp2_rcbuf_get_buf(name), nghttp2_rcbuf_get_buf(value));
}

/* ---- checks when the headers are complete ---- */

/* The error text is `before`, then the value in quotes as Go's %q shows it, then `after`. */
static void
fail_quoted(NetStream *stream, const char *http_status, GrpcCode code, const char *before,
			Bytes quoted, const char *after)
{
	char text[1024];
	size_t used = (size_t) snprintf(text, sizeof(text), "%s\"", before);

	for (size_t i = 0; i < quoted.length && used < sizeof(text) - 64; i++)
	{
		uint8_t byte = quoted.data[i];

		if (byte == '"' || byte == '\\')
			text[used++] = '\\';
		if (byte < 0x20 || byte == 0x7f)
			used += (size_t) snprintf(text + used, sizeof(text) - used, "\\x%02x", byte);
		else
			text[used++] = (char) byte;
	}
	used += (size_t) snprintf(text + used, sizeof(text) - used, "\"%s", after);
	grpc_fail(stream, http_status, code, text, Min(used, sizeof(text) - 1));
}

/* Fails the call because its timeout could not be read, in the words of the gRPC library. */
static void
fail_timeout(NetStream *stream, GrpcTimeout problem)
{
	static const char *const texts[] = {
		[GRPC_TIMEOUT_OK] = "",
		[GRPC_TIMEOUT_SHORT] = "malformed grpc-timeout: transport: timeout string is too short: ",
		[GRPC_TIMEOUT_LONG] = "malformed grpc-timeout: transport: timeout string is too long: ",
		[GRPC_TIMEOUT_UNIT] = "malformed grpc-timeout: transport: timeout unit is not recognized: ",
		[GRPC_TIMEOUT_DIGITS] = "malformed grpc-timeout: strconv.ParseUint: parsing ",
	};
	Bytes text = stream->timeout_text;

	/* Go's error shows the number without its unit. */
	if (problem == GRPC_TIMEOUT_DIGITS)
		text.length--;
	fail_quoted(stream, "400", GRPC_INTERNAL, texts[problem], text,
				problem == GRPC_TIMEOUT_DIGITS ? ": invalid syntax" : "");
}

/* If unknown_method() says that there is no such method, fails the call and returns true. */
static bool
refuse_method(NetStream *stream)
{
	const NetMethods *methods = &stream->session->methods;
	char buffer[512];
	const char *text;

	if (methods->unknown_method == NULL)
		return false;
	text = methods->unknown_method(methods->arg, stream->call.path, buffer, sizeof(buffer));
	if (text != NULL)
		grpc_fail(stream, "200", GRPC_UNIMPLEMENTED, text, strlen(text));
	return text != NULL;
}

/*
 * Like etcd, requires that the request names the host exactly once.  With TLS (http_over_h2) etcd
 * uses another HTTP server, which does not check this.
 */
static bool
check_host(NetStream *stream)
{
	unsigned authorities = (stream->pseudo & PSEUDO_AUTHORITY) != 0;
	char text[120];

	if (likely(stream->hosts <= 1 && stream->hosts + authorities > 0) ||
		stream->session->limits.http_over_h2)
		return true;
	if (stream->hosts <= 1)
		snprintf(text, sizeof(text), "no host or :authority header present");
	else
		snprintf(
			text, sizeof(text),
			"num values of :authority: %u, num values of host: %u, both must only have 1 value as "
			"per HTTP/2 spec",
			authorities, stream->hosts);
	grpc_fail(stream, "400", GRPC_INTERNAL, text, strlen(text));
	return false;
}

static bool
check_request(NetStream *stream)
{
	Bytes encoding = stream->encoding_name;

	if (!stream->method_is_post)
	{
		fail_quoted(stream, "405", GRPC_INTERNAL, "Received a HEADERS frame with :method ",
					stream->method, " which should be POST");
		return false;
	}
	if (unlikely(stream->call.method == NULL) && refuse_method(stream))
		return false;
	if (likely(encoding.length == 0) || bytes_are(encoding, "identity"))
		return true;
	stream->gzip = bytes_are(encoding, "gzip");
	if (!stream->gzip)
	{
		fail_quoted(stream, "200", GRPC_UNIMPLEMENTED,
					"grpc: Decompressor is not installed for grpc-encoding ", encoding, "");
		return false;
	}
	return true;
}

/* Checks a request whose headers are complete, and begins the call. */
void
grpc_headers_done(NetStream *stream)
{
	NetSession *session = stream->session;
	uint64_t timeout_ns = 0;
	GrpcTimeout timeout = GRPC_TIMEOUT_OK;

	if (stream->header_bytes > session->limits.header_list_max ||
		stream->id == session->h2.oversized)
	{
		stream_reset(stream, NGHTTP2_FRAME_SIZE_ERROR);
		return;
	}
	if (stream->malformed || (stream->pseudo & PSEUDO_NEEDED) != PSEUDO_NEEDED)
	{
		stream_reset(stream, NGHTTP2_PROTOCOL_ERROR);
		return;
	}
	if (!grpc_type_is_good(stream->content_type) || session->limits.no_grpc)
	{
		stream->is_http = session->limits.http_over_h2;
		/* Any request to the gateway may be a watch or a lock. */
		if (stream->is_http)
			stream_mark_long_lived(stream);
		else
			fail_quoted(stream, "415", GRPC_INVALID_ARGUMENT, "invalid gRPC request content-type ",
						stream->content_type, "");
		return;
	}
	if (stream->timeout_text.data != NULL)
		timeout =
			grpc_timeout_parse(stream->timeout_text.data, stream->timeout_text.length, &timeout_ns);
	if (timeout != GRPC_TIMEOUT_OK)
	{
		fail_timeout(stream, timeout);
		return;
	}
	if (!check_host(stream) || !check_request(stream))
		return;
	if (stream->call.token.data == NULL)
		stream->call.token = stream->authorization;
	if (stream->timeout_text.data != NULL)
	{
		stream->call.deadline_ns =
			session->now_ns + timeout_ns - Min(timeout_ns, session->input_age_ns);
		session->h2.first_deadline_ns =
			Min(session->h2.first_deadline_ns, stream->call.deadline_ns);
	}
	if (unlikely(stream->request_stream))
		grpc_begin_requests(stream);
}
