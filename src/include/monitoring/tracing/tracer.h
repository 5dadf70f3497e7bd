/*
 * tracer.h
 *	  The process that exports spans to an OpenTelemetry collector.
 *
 * src/include/monitoring/tracing/tracer.h
 */
#ifndef TRACING_TRACER_H
#define TRACING_TRACER_H

#include "base/utils/arena.h"
#include "monitoring/tracing/record.h"
#include "network/outbound/outbound.h"

#define TRACER_RESPONSE_BYTES (16 * 1024)

typedef struct TracerSecurity
{
	bool has_tls;
	TlsContext *context; /* NULL with has_tls: nothing may be exported, and `error` says why */
	char error[TLS_MESSAGE_BYTES];
	NetLinkField headers[NET_LINK_FIELDS_MAX];
	uint32_t header_count;
	Arena arena;
} TracerSecurity;

/* Fills a zeroed `security` from the environment and files, which the sandbox hides. */
extern void tracer_security_load(TracerSecurity *security, bool is_quiet);
/* Logs what is wrong with the tracing flags.  Returns true if tracing is to run. */
extern bool tracer_configure(void);
/* The caller must have blocked SIGURG.  Exit status 0 asks for a restart. */
does_not_return extern void tracer_main(TraceRing *ring, const TracerSecurity *security);
/*
 * Sends one request of `spans` spans.  RUSD_OK means that the collector has responded, and sets
 * *rejected.  stream->error explains a failure or rejection.  Public for the fuzzer.
 */
extern Status tracer_call(Stream *stream, NetLink *link, const TracerSecurity *security,
						  Bytes request, uint64_t spans, uint64_t *rejected);

#endif /* TRACING_TRACER_H */
