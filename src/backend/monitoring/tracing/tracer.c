/*
 * tracer.c
 *	  The tracer process: sends the ring's records to a collector, by OTLP over gRPC.
 *
 * src/backend/monitoring/tracing/tracer.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/port/largestatic.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "monitoring/tracing/otlp.h"
#include "monitoring/tracing/tracer.h"

#define EXPORT_PATH "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
#define TIMEOUT_NS (10 * NS_PER_S) /* OpenTelemetry's default */
/* Between exports of partial batches, after a failure, and until a claimed position is overdue. */
#define INTERVAL_S 1

typedef struct CollectorAddress
{
	const char *authority;
	const char *path; /* of a Unix socket, or NULL */
	HostPort tcp;
} CollectorAddress;

typedef struct Tracer
{
	TraceRing *ring;
	const TracerSecurity *security;
	CollectorAddress address;
	Stream stream;
	NetLink *link; /* NULL: not connected */
	bool must_restart;
	uint64_t overdue; /* the ring's head, at least an interval ago */
	uint64_t seen_head;
	int64_t seen_ns;
	OtlpBatch batch;
} Tracer;

/* ---- flags ---- */

static bool
skip_prefix(const char **text, const char *prefix)
{
	bool has_it = strncmp(*text, prefix, strlen(prefix)) == 0;

	if (has_it)
		*text += strlen(prefix);
	return has_it;
}

/* Accepts the usual gRPC targets. */
static bool
parse_address(const char *text, CollectorAddress *address)
{
	char *end;
	long port;

	if (skip_prefix(&text, "unix://") || skip_prefix(&text, "unix:"))
	{
		*address = (CollectorAddress){.authority = "localhost", .path = text};
		return *text != '\0' && strlen(text) < sizeof(((struct sockaddr_un *) NULL)->sun_path);
	}
	(void) skip_prefix(&text, "dns:///");
	*address = (CollectorAddress){.authority = text};
	if (strpbrk(text, "/@, \t\r\n") != NULL ||
		!host_port_split(text, strlen(text), &address->tcp) ||
		(*text != '[' && strchr(address->tcp.host, ':') != NULL))
		return false;
	port = strtol(address->tcp.port, &end, 10);
	return *end == '\0' && port > 0 && port <= UINT16_MAX;
}

bool
tracer_configure(void)
{
	int64_t rate = config.distributed_tracing_sampling_rate;
	CollectorAddress address;

	if (!config.enable_distributed_tracing)
		return false;
	if (rate < 0 || rate > TRACE_RATE_MAX)
		log_warn("--distributed-tracing-sampling-rate must be between 0 and 1000000: using 0",
				 LOG_INTEGER("sampling-rate", rate));
	if (parse_address(config.distributed_tracing_address, &address))
		return true;
	/* The value is not logged, because a URL may contain a password. */
	log_warn("--distributed-tracing-address must be HOST:PORT, or unix:PATH with a path of at most "
			 "107 bytes: tracing is disabled");
	return false;
}

/* ---- the collector ---- */

static Status
connect_address(Tracer *tracer, const struct addrinfo *at, int64_t deadline)
{
	const OutboundWait wait = {.deadline = outbound_address_deadline(at, deadline)};
	const CollectorAddress *address = &tracer->address;
	const TracerSecurity *security = tracer->security;
	Status status;

	/* [tracing-4] */
	if (security->has_tls && security->context == NULL)
		return outbound_fail(&tracer->stream, RUSD_INVALID, security->error);
	status = outbound_connect(&tracer->stream, at, NULL, &wait);
	if (status != RUSD_OK || !security->has_tls)
		return status;
	status = outbound_handshake(&tracer->stream, security->context,
								address->path != NULL ? address->authority : address->tcp.host,
								"h2", &wait);
	if (status != RUSD_OK)
		outbound_close(&tracer->stream);
	return status;
}

static Status
tracer_connect(Tracer *tracer)
{
	const CollectorAddress *address = &tracer->address;
	char error[RESOLVE_ERROR_BYTES];
	struct addrinfo *found = address->path != NULL
								 ? resolve_path(address->path, error)
								 : resolve(address->tcp.host, address->tcp.port, error);
	int64_t deadline = outbound_now() + TIMEOUT_NS;
	Status status = RUSD_IO;

	tracer->must_restart = found == NULL;
	if (found == NULL)
		return outbound_fail(&tracer->stream, RUSD_IO, error);
	for (const struct addrinfo *at = found; at != NULL && status != RUSD_OK; at = at->ai_next)
		status = connect_address(tracer, at, deadline);
	resolve_free(found);
	if (status != RUSD_OK || net_link_connect(address->authority, tracer->security->has_tls,
											  TRACER_RESPONSE_BYTES, &tracer->link) == RUSD_OK)
		return status;
	outbound_close(&tracer->stream);
	return outbound_fail(&tracer->stream, RUSD_NO_MEMORY, "out of memory");
}

static Status
await_result(Stream *stream, NetLink *link, const LinkCall *call, LinkCallResult *result)
{
	const OutboundWait wait = {.deadline = outbound_now() + TIMEOUT_NS};

	for (bool is_late = false; !link_call_ended(call, result);)
	{
		Status status;

		/* A collector that never stops sending must time out too. */
		if (is_late)
			return outbound_fail(stream, RUSD_TIMEOUT, OUTBOUND_TIMED_OUT);
		is_late = outbound_now() >= wait.deadline;
		status = outbound_exchange(stream, link, &wait);
		if (status != RUSD_TIMEOUT && !stream->has_tls && !net_link_is_established(link) &&
			(status != RUSD_OK || net_link_is_closed(link)))
			return outbound_fail(stream, RUSD_IO, "the collector does not speak gRPC without TLS");
		if (status != RUSD_OK)
			return status;
	}
	return result->is_reset ? outbound_fail(stream, RUSD_IO, result->text) : RUSD_OK;
}

Status
tracer_call(Stream *stream, NetLink *link, const TracerSecurity *security, Bytes request,
			uint64_t spans, uint64_t *rejected)
{
	LinkCall *call = link_call_open(link, EXPORT_PATH, security->headers, security->header_count);
	LinkCallResult result;
	Bytes response;
	uint8_t *space;
	Status status;

	if (call == NULL)
		return outbound_fail(stream, RUSD_NO_MEMORY, "out of memory");
	space = link_call_append(call, request.length);
	if (space != NULL)
		memcpy(space, request.data, request.length);
	link_call_finish(call);
	status = await_result(stream, link, call, &result);
	*rejected = spans;
	if (status == RUSD_OK && result.code != 0)
		snprintf(stream->error, sizeof(stream->error), "gRPC status %d: %s", result.code,
				 result.text);
	else if (status == RUSD_OK && !link_call_next(call, &response))
		snprintf(stream->error, sizeof(stream->error), "response is not OTLP");
	else if (status == RUSD_OK)
		*rejected = otlp_rejected(response, spans, stream->error, sizeof(stream->error));
	link_call_close(call);
	return status;
}

/* Returns how many spans of the batch are lost. */
static uint64_t
send_batch(Tracer *tracer)
{
	Bytes request = otlp_finish(&tracer->batch, config.distributed_tracing_service_name,
								config.distributed_tracing_instance_id);
	uint64_t spans = tracer->batch.spans, rejected;
	bool is_reused;
	Status status;

	/* The collector may have closed an idle connection, or have restarted. */
	do
	{
		is_reused = tracer->link != NULL;
		if (!is_reused && tracer_connect(tracer) != RUSD_OK)
			break;
		status =
			tracer_call(&tracer->stream, tracer->link, tracer->security, request, spans, &rejected);
		if (status == RUSD_OK && rejected < spans)
			return rejected;
		net_link_destroy(tracer->link);
		tracer->link = NULL;
		outbound_close(&tracer->stream);
	} while (is_reused && status != RUSD_OK && status != RUSD_TIMEOUT);
	return spans;
}

/* Returns false if the collector has accepted nothing. */
static bool
export_batch(Tracer *tracer)
{
	TraceRing *ring = tracer->ring;
	uint64_t lost = send_batch(tracer);
	bool was_failing = atomic_exchange(&ring->is_failing, lost > 0) != 0;

	atomic_store(&ring->spans_in_flight, 0);
	atomic_fetch_add(&ring->spans_exported, tracer->batch.spans - lost);
	atomic_fetch_add(&ring->spans_dropped, lost);
	if (lost > 0 && !was_failing)
		log_warn("could not export traces: spans are dropped until the collector accepts them",
				 LOG_TEXT("address", config.distributed_tracing_address),
				 LOG_TEXT("error", tracer->stream.error));
	else if (lost == 0 && was_failing)
		log_info("exporting traces again", LOG_TEXT("address", config.distributed_tracing_address));
	return lost < tracer->batch.spans;
}

/* ---- the main loop ---- */

/* Returns true if more records may be ready. */
static bool
fill_batch(Tracer *tracer)
{
	TraceRing *ring = tracer->ring;
	int64_t now_ns = outbound_now();
	TraceRecord record;

	if (now_ns - tracer->seen_ns >= INTERVAL_S * NS_PER_S)
	{
		tracer->overdue = tracer->seen_head;
		tracer->seen_head = atomic_load(&ring->head);
		tracer->seen_ns = now_ns;
	}
	otlp_begin(&tracer->batch, clock_os.wall_ns(&clock_os) - (uint64_t) now_ns);
	for (int i = 0; i < TRACE_RING_RECORDS && !otlp_is_full(&tracer->batch); i++)
	{
		if (!trace_ring_take(ring, tracer->overdue, &record))
			return false;
		if (!otlp_add(&tracer->batch, &record))
			atomic_fetch_add(&ring->spans_dropped, 1);
		atomic_store_explicit(&ring->spans_in_flight, tracer->batch.spans, memory_order_relaxed);
	}
	return true;
}

static void
wakeup_handler(int signal_number)
{
	(void) signal_number;
}

void
tracer_main(TraceRing *ring, const TracerSecurity *security)
{
	const struct timespec interval = {.tv_sec = INTERVAL_S};
	Tracer *tracer = LARGE_STATIC(Tracer);
	sigset_t wakeable;

	tracer->ring = ring;
	tracer->security = security;
	(void) parse_address(config.distributed_tracing_address, &tracer->address);
	sigaction(SIGURG, &(struct sigaction){.sa_handler = wakeup_handler}, NULL);
	sigprocmask(SIG_BLOCK, NULL, &wakeable);
	sigdelset(&wakeable, SIGURG);
	atomic_fetch_add(&ring->spans_dropped, atomic_exchange(&ring->spans_in_flight, 0));
	/* The sandbox hides TLS files and replaced resolver files, but not from a new process. */
	while (!tracer->must_restart)
	{
		bool has_more = fill_batch(tracer);

		if (tracer->batch.spans > 0 && !export_batch(tracer))
		{
			tracer->must_restart |= security->has_tls;
			(void) ppoll(NULL, 0, &interval, NULL);
		}
		else if (!has_more)
			(void) ppoll(NULL, 0, &interval, &wakeable);
	}
	_exit(0);
}
