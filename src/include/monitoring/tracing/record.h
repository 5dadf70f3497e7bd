/*
 * record.h
 *	  Trace contexts, the records that describe sampled calls, and the ring that carries them.
 *
 * src/include/monitoring/tracing/record.h
 */
#ifndef TRACING_RECORD_H
#define TRACING_RECORD_H

#include <netinet/in.h>

#define TRACE_RATE_MAX 1000000
#define TRACE_KEY_BYTES 255
#define TRACE_WAITS_MAX 8
#define TRACE_RING_RECORDS 2048
/* Backends wake the tracer after this many records. */
#define TRACE_WAKE_RECORDS 256

/* IDs are opaque bytes, held in words. */
typedef struct TraceContext
{
	uint64_t trace_id[2];
	uint64_t parent_id; /* the client's span; 0: there is none */
	uint64_t span_id;   /* the call's span */
} TraceContext;

/* etcd's spans below a call.  otlp.c lists the keys and numbers of each. */
typedef enum TraceOperation
{
	TRACE_NO_OPERATION,
	TRACE_RANGE,
	TRACE_RANGE_STREAM,
	TRACE_PUT,
	TRACE_DELETE_RANGE,
	TRACE_TXN,
	TRACE_COMPACT,
	TRACE_LEASE_GRANT,
	TRACE_LEASE_REVOKE,
	TRACE_LEASE_RENEW,
	TRACE_WATCH,
	TRACE_OPERATION_COUNT
} TraceOperation;

typedef enum TraceWaitKind
{
	TRACE_NO_WAIT,
	TRACE_ADMISSION,
	TRACE_FAIR_SCHEDULING,
	TRACE_READ_INDEX,
	TRACE_COMMIT,
	TRACE_APPLY,
	TRACE_PASSWORD,
	TRACE_LOCK,
	TRACE_WAIT_COUNT
} TraceWaitKind;

typedef struct TraceWait
{
	uint64_t kind; /* a TraceWaitKind */
	uint64_t start_ns;
	uint64_t end_ns;
} TraceWait;

/* By the monotonic clock.  0: it has not happened. */
typedef struct TraceTimes
{
	uint64_t start_ns;
	uint64_t proposed_ns;
	uint64_t replied_ns;
	uint64_t answered_ns; /* the end of the operation */
	uint64_t end_ns;      /* the end of the call, which includes sending the response */
	uint64_t wait_count;
	TraceWait waits[TRACE_WAITS_MAX];
} TraceTimes;

typedef struct TraceKey
{
	uint8_t length;
	uint8_t bytes[TRACE_KEY_BYTES];
} TraceKey;

/* The server's end of a connection.  Other address families are not reported. */
typedef union TraceAddress
{
	struct sockaddr_in6 v6;
	struct sockaddr_in v4;
	struct sockaddr any;
} TraceAddress;

/* The spans of a call, or of one operation in a stream. */
typedef struct TraceRecord
{
	TraceContext context;
	TraceTimes times;
	char method[64]; /* "service/method"; "": the stream's own span follows later */
	TraceAddress server;
	uint8_t code;      /* gRPC status */
	uint8_t operation; /* a TraceOperation */
	uint16_t status;   /* the Status that explains `code`, or RUSD_OK */
	int64_t numbers[6];
	TraceKey keys[2];
} TraceRecord;

typedef struct TraceCell
{
	cache_aligned _Atomic uint64_t published; /* the record's position + 1 */
	_Atomic uint32_t checksum;
	TraceRecord record;
} TraceCell;

/* Backends can write all of it [tracing-2]. */
typedef struct TraceRing
{
	cache_aligned _Atomic uint64_t head; /* the next position to claim */
	cache_aligned _Atomic uint64_t tail; /* the next position to take */
	_Atomic int32_t tracer_pid;
	/* What a restarted tracer needs to know. */
	_Atomic uint32_t is_failing;
	_Atomic uint64_t spans_in_flight;
	cache_aligned _Atomic uint64_t spans_exported;
	_Atomic uint64_t spans_dropped;
	TraceCell cells[TRACE_RING_RECORDS];
} TraceRing;

/* NULL if tracing is off, and in processes that have no use for it. */
extern TraceRing *trace_ring;

/* Returns a random ID, which is not 0. */
extern uint64_t trace_new_id(void);
/*
 * Decides whether to trace a call, and if so fills *context.  A valid `traceparent` header decides.
 * Otherwise `rate` calls per million are traced, or none if `rate` is out of range.
 */
extern bool trace_sample(Bytes traceparent, int64_t rate, TraceContext *context);
/* Truncates a long key. */
extern void trace_key_set(TraceKey *key, Bytes bytes);
extern uint64_t trace_record_spans(const TraceRecord *record);

/* Never waits: if the ring is full, the record's spans count as dropped. */
extern void trace_ring_put(TraceRing *ring, const TraceRecord *record);
/*
 * Copies the next intact record, whose fields are still untrusted.  Returns false if there is none
 * yet.  Positions below `overdue` that are still unpublished are skipped.
 */
extern bool trace_ring_take(TraceRing *ring, uint64_t overdue, TraceRecord *record);
/* Unmaps trace_ring, if there is one. */
extern void trace_ring_detach(void);

#endif /* TRACING_RECORD_H */
