/*
 * fuzz_tracing.c
 *	  Any bytes as a traceparent header, a record in the ring, or a collector's side of a connection.
 *
 * The first byte selects which.  An accepted header contains the IDs, an accepted record becomes
 * valid OTLP of bounded size [tracing-2], and a collector cannot reject more than it got.
 *
 * test/fuzz/fuzz_tracing.c
 */
#include "rusd.h"

#include <endian.h>
#include <unistd.h>

#include "base/utils/utf8.h"
#include "monitoring/tracing/otlp.h"
#include "monitoring/tracing/tracer.h"
#include "otlp.pb-c.h"

#define SPANS 5

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
fuzz_traceparent(Bytes input)
{
	TraceContext context;
	char ids[52];

	if (!trace_sample(input, 0, &context))
		return;
	snprintf(ids, sizeof(ids), "-%016" PRIx64 "%016" PRIx64 "-%016" PRIx64 "-",
			 be64toh(context.trace_id[0]), be64toh(context.trace_id[1]),
			 be64toh(context.parent_id));
	Check(input.length >= 55 && memcmp(input.data + 2, ids, strlen(ids)) == 0);
	Check(context.parent_id != 0 && context.span_id != 0);
}

static void
check_span(const Otlp__Span *span)
{
	Check(span->trace_id.len == 16 && span->span_id.len == 8);
	Check(span->name.len > 0 && utf8_is_valid(span->name.data, span->name.len));
	for (size_t i = 0; i < span->n_attributes; i++)
	{
		const Otlp__AnyValue *value = span->attributes[i]->value;

		if (value->value_case == OTLP__ANY_VALUE__VALUE_STRING_VALUE)
			Check(utf8_is_valid(value->string_value.data, value->string_value.len));
	}
}

static void
fuzz_record(Bytes input)
{
	static TraceRing ring;
	static OtlpBatch batch;
	TraceRecord record = {0};
	uint64_t ends[2] = {0}, spans = 0;

	/* The ring recovers from any head and tail. */
	(void) bytes_take(&input, (uint8_t *) ends, sizeof(ends));
	ring.head = ends[0];
	ring.tail = ends[1];
	while (trace_ring_take(&ring, ends[0], &record))
		;
	memset(&record, 0, sizeof(record));
	(void) bytes_take(&input, (uint8_t *) &record, sizeof(record));
	trace_ring_put(&ring, &record);
	Check(trace_ring_take(&ring, ends[0], &record));
	otlp_begin(&batch, 0);
	if (!otlp_add(&batch, &record))
		return;
	for (size_t i = 0; i < OTLP_SCOPES; i++)
	{
		Otlp__ScopeSpans *scope =
			otlp__scope_spans__unpack(NULL, batch.lengths[i], batch.scopes[i]);

		Check(scope != NULL && batch.lengths[i] <= OTLP_HEADROOM);
		for (size_t j = 0; j < scope->n_spans; j++)
			check_span(scope->spans[j]);
		spans += scope->n_spans;
		otlp__scope_spans__free_unpacked(scope, NULL);
	}
	Check(spans == batch.spans && spans == trace_record_spans(&record));
}

static void
fuzz_collector(Bytes input)
{
	uint64_t rejected = 0;
	Stream stream;
	NetLink *link;
	Status status;
	int ends[2];

	Check(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
	Check(write(ends[1], input.data, input.length) >= 0 && shutdown(ends[1], SHUT_WR) == 0);
	stream_plain(&stream, ends[0]);
	Check(net_link_connect("collector", false, TRACER_RESPONSE_BYTES, &link) == RUSD_OK);
	status = tracer_call(&stream, link, &(TracerSecurity){0}, (Bytes){(const uint8_t *) "\n", 2},
						 SPANS, &rejected);
	Check(status != RUSD_TIMEOUT && rejected <= SPANS);
	Check((status == RUSD_OK && rejected == 0) || stream.error[0] != '\0');
	net_link_destroy(link);
	outbound_close(&stream);
	close(ends[1]);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static void (*const parts[])(Bytes) = {fuzz_traceparent, fuzz_record, fuzz_collector};

	if (size > 0)
		parts[data[0] % lengthof(parts)]((Bytes){data + 1, size - 1});
	return 0;
}
