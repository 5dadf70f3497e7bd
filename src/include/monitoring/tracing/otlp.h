/*
 * otlp.h
 *	  Validates trace records and encodes them as OTLP requests.
 *
 * src/include/monitoring/tracing/otlp.h
 */
#ifndef TRACING_OTLP_H
#define TRACING_OTLP_H

#include "monitoring/tracing/record.h"

#define OTLP_SCOPES 3
#define OTLP_SCOPE_BYTES (128 * 1024)
/* More than one record adds to a scope, or the resource to a request, if every byte is escaped. */
#define OTLP_HEADROOM 4096

typedef struct OtlpBatch
{
	uint64_t epoch_ns; /* the wall clock minus the monotonic clock */
	uint64_t spans;
	size_t lengths[OTLP_SCOPES];
	uint8_t scopes[OTLP_SCOPES][OTLP_SCOPE_BYTES];
	uint8_t request[OTLP_SCOPES * OTLP_SCOPE_BYTES + OTLP_HEADROOM];
} OtlpBatch;

extern void otlp_begin(OtlpBatch *batch, uint64_t epoch_ns);
extern bool otlp_is_full(const OtlpBatch *batch);
/* Returns false if the record is invalid.  The batch must not be full. */
extern bool otlp_add(OtlpBatch *batch, const TraceRecord *record);
/* Returns the request, which lies in the batch.  `instance` may be empty. */
extern Bytes otlp_finish(OtlpBatch *batch, const char *service, const char *instance);
/* Returns how many of `spans` the response rejects.  If there are any, `error` says why. */
extern uint64_t otlp_rejected(Bytes response, uint64_t spans, char *error, size_t size);

#endif /* TRACING_OTLP_H */
