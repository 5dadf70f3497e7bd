/*
 * fuzz_grpc.c
 *	  Any bytes as headers and body of gRPC requests on a sound HTTP/2 connection.
 *
 * The input: a length and that many bytes of header block (HPACK), flags, then a length in fours
 * and that many bytes of DATA; again and again. Flags: 1 they end the stream; 2 an empty frame does;
 * 4 the method takes a stream of requests; 8 no new stream is opened if the last one has not ended.
 *
 * test/fuzz/fuzz_grpc.c
 */
#include "rusd.h"

#include "base/utils/percent.h"
#include "network/net/grpc_frame.h"

#include "fuzz_net.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool
send_frame(NetSession *session, uint8_t type, uint8_t flags, uint32_t id, const uint8_t *payload,
		   size_t length)
{
	uint8_t frame[9 + 1024];

	frame[0] = (uint8_t) (length >> 16);
	frame[1] = (uint8_t) (length >> 8);
	frame[2] = (uint8_t) length;
	frame[3] = type;
	frame[4] = flags;
	frame[5] = (uint8_t) (id >> 24);
	frame[6] = (uint8_t) (id >> 16);
	frame[7] = (uint8_t) (id >> 8);
	frame[8] = (uint8_t) id;
	if (length > 0)
		memcpy(frame + 9, payload, length);
	return fuzz_receive(session, frame, 9 + length);
}

/* The pure functions, on the same bytes. */
static void
small_encodings(const uint8_t *data, size_t size)
{
	uint8_t encoded[3 * 1024];
	char decoded[3 * 1024];
	uint64_t ns;
	size_t length = Min(size, (size_t) 1024);

	if (grpc_timeout_parse(data, size, &ns) == GRPC_TIMEOUT_OK)
	{
		char text[16];
		uint64_t again;

		grpc_timeout_format(ns, text, sizeof(text));
		Check(grpc_timeout_parse((const uint8_t *) text, strlen(text), &again) == GRPC_TIMEOUT_OK);
	}
	length = grpc_message_encode((const char *) data, length, encoded, sizeof(encoded));
	Check(percent_decode(encoded, length, decoded) == Min(size, (size_t) 1024));
	Check(memcmp(decoded, data, Min(size, (size_t) 1024)) == 0);
	(void) percent_decode(data, Min(size, (size_t) 1024), decoded);
}

#define ONE_ENDS 1
#define EMPTY_ENDS 2
#define STREAM_METHOD 4
#define GO_ON 8

/* :method POST, :scheme http, :authority, :path, content-type; more of them behind. */
static bool
send_headers(NetSession *session, uint32_t id, bool stream_method, const uint8_t *more,
			 size_t length)
{
	static const uint8_t one[] = {0x83, 0x86, 0x81, 0x44, 0x02, '/', 'a'};
	static const uint8_t stream[] = {0x83, 0x86, 0x81, 0x44, 0x03, '/', 'a', 's'};
	static const uint8_t type[] = "\x5f\x10"
								  "application/grpc";
	size_t used = stream_method ? sizeof(stream) : sizeof(one);
	uint8_t block[sizeof(stream) + sizeof(type) + 256];

	memcpy(block, stream_method ? stream : one, used);
	memcpy(block + used, type, sizeof(type) - 1);
	used += sizeof(type) - 1;
	memcpy(block + used, more, length);
	return send_frame(session, 1, 4, id, block, used + length);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	NetSession *session = fuzz_session();
	uint32_t id = 1;
	bool is_open = false;
	bool goes_on = fuzz_receive(
		session,
		(const uint8_t *) "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00",
		33);

	if (size > 0)
		small_encodings(data, size);
	while (goes_on && size > 3)
	{
		size_t extra = Min((size_t) data[0], size - 3);
		size_t body = Min((size_t) data[2] * 4, size - 3 - extra);
		uint8_t flags = data[1];
		bool empty_ends = (flags & (ONE_ENDS | EMPTY_ENDS)) == EMPTY_ENDS;

		if (!is_open || (flags & GO_ON) == 0)
			goes_on = send_headers(session, id += 2, (flags & STREAM_METHOD) != 0, data + 3, extra);
		goes_on = goes_on && send_frame(session, 0, flags & ONE_ENDS, id, data + 3 + extra, body) &&
				  (!empty_ends || send_frame(session, 0, 1, id, NULL, 0));
		is_open = (flags & (ONE_ENDS | EMPTY_ENDS)) == 0;
		data += 3 + extra + body;
		size -= 3 + extra + body;
	}
	fuzz_end(session);
	return 0;
}
