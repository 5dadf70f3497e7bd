/*
 * record.c
 *	  Sampling by W3C Trace Context, and the multi-producer ring of trace records.
 *
 * src/backend/monitoring/tracing/record.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/random.h>

#include "base/port/crc32c.h"
#include "base/utils/utf8.h"
#include "monitoring/tracing/record.h"

#define FLAG_SAMPLED 1
#define FLAGS_OF_VERSION_0 3
#define VERSION_INVALID 0xff
/* An attempt fails only if another backend succeeds, but no loop may depend on the ring [ipc-2]. */
#define CLAIM_ATTEMPTS 64

TraceRing *trace_ring;

/* ---- contexts ---- */

/* The postmaster must not call this, or its children would inherit the same IDs. */
uint64_t
trace_new_id(void)
{
	static uint64_t ids[32]; /* getrandom() does not split a request of this size */
	static size_t left;

	if (left == 0)
	{
		ssize_t got = getrandom(ids, sizeof(ids), 0);

		Check(got == sizeof(ids));
		left = lengthof(ids);
	}
	left--;
	return Max(ids[left], 1);
}

/* Consumes `size` bytes in lower-case hexadecimal, and the dash after them unless the text ends. */
static bool
take_hex_field(Bytes *text, void *field, size_t size)
{
	uint8_t *out = field;

	if (text->length < 2 * size || (text->length > 2 * size && text->data[2 * size] != '-'))
		return false;
	for (size_t i = 0; i < 2 * size; i++)
	{
		uint8_t c = text->data[i];
		int digit = c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;

		if (digit < 0)
			return false;
		out[i / 2] = (uint8_t) (i % 2 == 0 ? digit << 4 : out[i / 2] | digit);
	}
	bytes_skip(text, Min(2 * size + 1, text->length));
	return true;
}

/* Later versions may add fields and flags. */
static bool
parse_traceparent(Bytes text, TraceContext *context, uint8_t *flags)
{
	uint8_t version;

	return take_hex_field(&text, &version, 1) && version != VERSION_INVALID &&
		   take_hex_field(&text, context->trace_id, sizeof(context->trace_id)) &&
		   take_hex_field(&text, &context->parent_id, sizeof(context->parent_id)) &&
		   take_hex_field(&text, flags, 1) &&
		   (version > 0 || (text.length == 0 && *flags <= FLAGS_OF_VERSION_0)) &&
		   (context->trace_id[0] | context->trace_id[1]) != 0 && context->parent_id != 0;
}

bool
trace_sample(Bytes traceparent, int64_t rate, TraceContext *context)
{
	uint8_t flags;

	if (parse_traceparent(traceparent, context, &flags))
	{
		if ((flags & FLAG_SAMPLED) == 0)
			return false;
	}
	else if (rate > 0 && rate <= TRACE_RATE_MAX &&
			 trace_new_id() % TRACE_RATE_MAX < (uint64_t) rate)
		*context = (TraceContext){.trace_id = {trace_new_id(), trace_new_id()}};
	else
		return false;
	context->span_id = trace_new_id();
	return true;
}

/* ---- records ---- */

void
trace_key_set(TraceKey *key, Bytes bytes)
{
	if (bytes.length > TRACE_KEY_BYTES)
		bytes.length = utf8_complete_length(bytes.data, TRACE_KEY_BYTES);
	key->length = (uint8_t) bytes.length;
	if (bytes.length > 0)
		memcpy(key->bytes, bytes.data, bytes.length);
}

uint64_t
trace_record_spans(const TraceRecord *record)
{
	return record->times.wait_count + (record->method[0] != '\0') +
		   (record->operation != TRACE_NO_OPERATION);
}

/* ---- the ring ---- */

static bool
claim_position(TraceRing *ring, uint64_t *position)
{
	*position = atomic_load(&ring->head);
	for (int i = 0; i < CLAIM_ATTEMPTS; i++)
	{
		/* Signed, because the tail may have passed a stale position. */
		if ((int64_t) (*position - atomic_load(&ring->tail)) >= TRACE_RING_RECORDS)
			return false;
		if (atomic_compare_exchange_strong(&ring->head, position, *position + 1))
			return true;
	}
	return false;
}

static uint32_t
record_checksum(const TraceRecord *record, uint64_t position)
{
	return crc32c((uint32_t) position, record, sizeof(*record));
}

/* [tracing-1] */
void
trace_ring_put(TraceRing *ring, const TraceRecord *record)
{
	pid_t tracer = atomic_load(&ring->tracer_pid);
	uint64_t position;
	TraceCell *cell;

	if (!claim_position(ring, &position))
	{
		atomic_fetch_add(&ring->spans_dropped, trace_record_spans(record));
		return;
	}
	cell = &ring->cells[position % TRACE_RING_RECORDS];
	memcpy(&cell->record, record, sizeof(*record));
	atomic_store_explicit(&cell->checksum, record_checksum(record, position), memory_order_relaxed);
	atomic_store_explicit(&cell->published, position + 1, memory_order_release);
	if ((position + 1) % TRACE_WAKE_RECORDS == 0 && tracer > 0)
		(void) kill(tracer, SIGURG);
}

bool
trace_ring_take(TraceRing *ring, uint64_t overdue, TraceRecord *record)
{
	uint64_t tail = atomic_load(&ring->tail), head = atomic_load(&ring->head);
	bool is_intact = false;

	/* [tracing-2] */
	if (head - tail > TRACE_RING_RECORDS)
		tail = head;
	for (; tail != head && !is_intact; tail++)
	{
		const TraceCell *cell = &ring->cells[tail % TRACE_RING_RECORDS];

		if (atomic_load(&cell->published) == tail + 1)
		{
			memcpy(record, &cell->record, sizeof(*record));
			is_intact = atomic_load(&cell->checksum) == record_checksum(record, tail);
		}
		else if ((int64_t) (overdue - tail) <= 0)
			break;
		/* The real number of its spans is unknown. */
		if (!is_intact)
			atomic_fetch_add(&ring->spans_dropped, 1);
	}
	atomic_store(&ring->tail, tail);
	return is_intact;
}

void
trace_ring_detach(void)
{
	if (trace_ring != NULL)
		(void) munmap(trace_ring, sizeof(*trace_ring));
	trace_ring = NULL;
}
