/*
 * counters.c
 *	  The counters of /metrics: adds up what all processes have counted.
 *
 * src/backend/base/activity/counters.c
 */
#include "rusd.h"

#include <float.h>
#include <math.h>
#include <sched.h>
#include <stdarg.h>

#include "base/ipc/area.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/utils/config.h"
#include "metrics_int.h"

/* ==== lines of /metrics ==== */

#define NUMBER_SIZE 32

/*
 * Writes a number as Go does, and so etcd: with as few digits as tell it from all others, and from
 * a million on with an exponent.  A label "le" is only found if it is the same text.
 */
static const char *
write_number(char text[NUMBER_SIZE], double number)
{
	int digits = 0;
	int exponent;

	if (fabs(number) < 1e6 && number == trunc(number))
	{
		(void) snprintf(text, NUMBER_SIZE, "%.0f", number);
		return text;
	}
	do
		(void) snprintf(text, NUMBER_SIZE, "%.*e", digits, number);
	while (strtod(text, NULL) != number && ++digits < DBL_DECIMAL_DIG);
	exponent = atoi(strchr(text, 'e') + 1);
	if (exponent >= -4 && exponent < 6)
		(void) snprintf(text, NUMBER_SIZE, "%.*f", Max(digits - exponent, 0), number);
	return text;
}

printf_like(2, 0) static void add(MetricsPage *page, const char *format, va_list arguments)
{
	size_t room = page->length < page->size ? page->size - page->length : 0;
	int length = vsnprintf(room == 0 ? NULL : page->buffer + page->length, room, format, arguments);

	if (length > 0)
		page->length += (size_t) length;
}

printf_like(2, 3) static void add_text(MetricsPage *page, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	add(page, format, arguments);
	va_end(arguments);
}

void
metrics_add(MetricsPage *page, double value, const char *format, ...)
{
	char number[NUMBER_SIZE];
	va_list arguments;

	va_start(arguments, format);
	add(page, format, arguments);
	va_end(arguments);
	add_text(page, " %s\n", write_number(number, value));
}

void
metrics_head(MetricsPage *page, const char *name, const char *type, const char *help)
{
	add_text(page, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void
metrics_gauge(MetricsPage *page, const char *name, const char *help, uint64_t value)
{
	metrics_head(page, name, "gauge", help);
	metrics_add(page, (double) value, "%s", name);
}

void
metrics_histogram(MetricsPage *page, const ListedHistogram *histogram, const char *label,
				  const uint64_t *sums)
{
	const uint64_t *places = &sums[histogram->first];
	const char *name = histogram->head.name;
	int bare = Max((int) strlen(label) - 1, 0);
	double second = (double) histogram->per_second;
	uint64_t total = 0;
	char number[NUMBER_SIZE];
	uint32_t i;

	for (i = 0; i < histogram->bounds; i++)
	{
		uint64_t bound = histogram->listed_bounds != NULL ? histogram->listed_bounds[i]
														  : histogram->first_bound << i;

		total += places[i];
		metrics_add(page, (double) total, "%s_bucket{%sle=\"%s\"}", name, label,
					write_number(number, (double) bound / second));
	}
	total += places[histogram->bounds];
	metrics_add(page, (double) total, "%s_bucket{%sle=\"+Inf\"}", name, label);
	metrics_add(page, (double) places[histogram->bounds + 1] / second,
				bare > 0 ? "%s_sum{%.*s}" : "%s_sum%.*s", name, bare, label);
	metrics_add(page, (double) total, bare > 0 ? "%s_count{%.*s}" : "%s_count%.*s", name, bare,
				label);
}

/* ==== calls ==== */

#define LABELS_SIZE 160

typedef struct CountedMethod
{
	const char *service;
	const char *method;
	const char *type;
} CountedMethod;

#define TYPE_UNARY "unary"
#define TYPE_SERVER_STREAM "server_stream"
#define TYPE_BIDI_STREAM "bidi_stream"

static const CountedMethod methods[] = {
#define RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit)            \
	{service, method, TYPE_##messages},
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
};

StaticAssert(lengthof(methods) <= METHODS_COUNTED, "each method has its places");

static const uint64_t time_bounds[CALL_TIME_BOUNDS] = {
	5 * NS_PER_MS,    10 * NS_PER_MS,   25 * NS_PER_MS,   50 * NS_PER_MS,
	100 * NS_PER_MS,  250 * NS_PER_MS,  500 * NS_PER_MS,  1000 * NS_PER_MS,
	2500 * NS_PER_MS, 5000 * NS_PER_MS, 10000 * NS_PER_MS};

bool
metrics_are_extensive(void)
{
	return strcmp(config.metrics, "extensive") == 0;
}

void
observe_call(BackendArea *area, uint32_t method, uint64_t ns)
{
	uint32_t place = 0;

	while (place < CALL_TIME_BOUNDS && ns > time_bounds[place])
		place++;
	count(area, call_counter(method, CALLS_TIMES + place), 1);
	count(area, call_counter(method, CALLS_TIMES + CALL_TIME_BOUNDS + 1), ns);
}

/* ---- lines of /metrics ---- */

static const char *
labels_of(uint32_t method, const char *end, char *buffer)
{
	snprintf(buffer, LABELS_SIZE, "grpc_method=\"%s\",grpc_service=\"%s\",grpc_type=\"%s\"%s",
			 methods[method].method, methods[method].service, methods[method].type, end);
	return buffer;
}

static void
call_counts_add_lines(MetricsPage *page, const uint64_t *sums, uint32_t what, const char *name)
{
	char labels[LABELS_SIZE];

	for (uint32_t method = 0; method < lengthof(methods); method++)
		metrics_add(page, (double) sums[call_counter(method, what)], "%s{%s}", name,
					labels_of(method, "", labels));
}

static void
add_times(MetricsPage *page, const uint64_t *sums)
{
	ListedHistogram histogram = {.head = {.name = "grpc_server_handling_seconds"},
								 .bounds = CALL_TIME_BOUNDS,
								 .listed_bounds = time_bounds,
								 .per_second = 1000 * NS_PER_MS};
	char labels[LABELS_SIZE];

	metrics_head(page, "grpc_server_handling_seconds", "histogram",
				 "Histogram of response latency (seconds) of gRPC that had been application-level "
				 "handled by the server.");
	for (uint32_t method = 0; method < lengthof(methods); method++)
	{
		histogram.first = call_counter(method, CALLS_TIMES);
		metrics_histogram(page, &histogram, labels_of(method, ",", labels), sums);
	}
}

/* `sums` has for each Counter the sum over all processes. */
static void
metrics_of_calls(MetricsPage *page, const uint64_t *sums)
{
	char labels[LABELS_SIZE];

	metrics_head(page, "grpc_server_started_total", "counter",
				 "Total number of RPCs started on the server.");
	call_counts_add_lines(page, sums, CALLS_STARTED, "grpc_server_started_total");
	metrics_head(page, "grpc_server_handled_total", "counter",
				 "Total number of RPCs completed on the server, regardless of success or failure.");
	for (uint32_t method = 0; method < lengthof(methods); method++)
	{
		(void) labels_of(method, "", labels);
		for (uint32_t code = 0; code < GRPC_CODES; code++)
			metrics_add(page, (double) sums[call_counter(method, CALLS_HANDLED + code)],
						"grpc_server_handled_total{grpc_code=\"%s\",%s}", grpc_code_name(code),
						labels);
	}
	metrics_head(page, "grpc_server_msg_received_total", "counter",
				 "Total number of RPC stream messages received on the server.");
	call_counts_add_lines(page, sums, CALLS_RECEIVED, "grpc_server_msg_received_total");
	metrics_head(page, "grpc_server_msg_sent_total", "counter",
				 "Total number of gRPC stream messages sent by the server.");
	call_counts_add_lines(page, sums, CALLS_SENT, "grpc_server_msg_sent_total");
	if (metrics_are_extensive())
		add_times(page, sums);
}

/* ==== latencies: as in etcd, a series appears with its first event ==== */

static const char *const operation_labels[] = {
#define RUSD_OPERATION(symbol, label) label,
#include "base/activity/operationlist.h"
};

static void
add_latencies(MetricsPage *page, ListedHistogram histogram, uint32_t first, const char *labels,
			  const uint64_t *sums)
{
	uint64_t events = 0;

	for (uint32_t i = 0; i <= histogram.bounds; i++)
		events |= sums[first + i];
	histogram.first = first;
	histogram.per_second = NS_PER_S;
	if (events != 0)
		metrics_histogram(page, &histogram, labels, sums);
}

/* Overwrites the call counters in `sums`. */
static void
metrics_of_latencies(MetricsPage *page, const Shm *shm, uint64_t *sums)
{
	static const char *const success[] = {"success=\"true\",", "success=\"false\","};
	ListedHistogram histogram = {.head.name = "etcd_server_request_duration_seconds",
								 .bounds = REQUEST_BOUNDS,
								 .first_bound = REQUEST_FIRST_NS};
	char labels[LABELS_SIZE];

	metrics_head(page, "etcd_server_request_duration_seconds", "histogram",
				 "Time from the arrival of a request until its response is ready, by type and "
				 "success.");
	for (uint32_t i = 0; i < 2 * OPERATION_COUNT; i++)
	{
		snprintf(labels, sizeof(labels), "%stype=\"%s\",", success[i % 2], operation_labels[i / 2]);
		add_latencies(page, histogram, request_histogram(i / 2, i % 2), labels, sums);
	}
	histogram = (ListedHistogram){.head.name = "etcd_server_range_duration_seconds",
								  .bounds = WORK_BOUNDS,
								  .first_bound = WORK_FIRST_NS};
	metrics_head(page, "etcd_server_range_duration_seconds", "histogram",
				 "Time to read a range, without the read index and sending, by success.");
	for (uint32_t i = 0; i < 2; i++)
		add_latencies(page, histogram, range_histogram(i), success[i], sums);
	histogram.head.name = "etcd_server_apply_duration_seconds";
	metrics_head(page, "etcd_server_apply_duration_seconds", "histogram",
				 "Time to apply a Raft entry, by op, success and version.");
	for (uint32_t i = apply_histogram(0, false); i < apply_histogram(OPERATION_COUNT, false); i++)
		sums[i] = metrics_load(&shm->areas[PROC_APPLIER]->counters[i]);
	for (uint32_t i = 0; i < 2 * OPERATION_COUNT; i++)
	{
		snprintf(labels, sizeof(labels), "op=\"%s\",%sversion=\"v3\",", operation_labels[i / 2],
				 success[i % 2]);
		add_latencies(page, histogram, apply_histogram(i / 2, i % 2), labels, sums);
	}
}

/* ==== clients and health checks: as in etcd, a series appears with its first event ==== */

static void
metrics_of_requests(MetricsPage *page, const uint64_t *sums)
{
	metrics_head(page, "etcd_server_client_requests_total", "counter",
				 "Client requests by type and client_api_version: 3.0 to 3.9, other or unknown.");
	for (uint32_t i = 0; i < API_VERSION_COUNT; i++)
	{
		char number[] = {'3', '.', (char) ('0' + i - API_VERSION_3_0), '\0'};
		const char *version = i == API_VERSION_UNKNOWN ? "unknown"
							  : i == API_VERSION_OTHER ? "other"
													   : number;

		for (int is_stream = 0; is_stream < 2; is_stream++)
			if (sums[request_counter(i, is_stream)] != 0)
				metrics_add(
					page, (double) sums[request_counter(i, is_stream)],
					"etcd_server_client_requests_total{client_api_version=\"%s\",type=\"%s\"}",
					version, is_stream ? "stream" : "unary");
	}
}

static void
metrics_of_checks(MetricsPage *page, const Shm *shm, const uint64_t *sums)
{
	static const struct
	{
		const char *type, *name;
	} checks[] = {
#define RUSD_CHECK(type, name) {#type, #name},
#include "base/activity/checklist.h"
#undef RUSD_CHECK
	};

	metrics_head(page, "etcd_server_healthcheck", "gauge",
				 "1 if a check of /livez or /readyz passed when it last ran, by type and name.");
	for (uint32_t i = 0; i < CHECK_COUNT; i++)
		if (sums[health_counter(i, false)] != 0 || sums[health_counter(i, true)] != 0)
			metrics_add(page, atomic_load(&shm->check_passed[i]) != 0,
						"etcd_server_healthcheck{name=\"%s\",type=\"%s\"}", checks[i].name,
						checks[i].type);
	metrics_head(page, "etcd_server_healthchecks_total", "counter",
				 "Checks of /livez and /readyz by type, name and status: success or error.");
	for (uint32_t i = 0; i < CHECK_COUNT; i++)
		for (int passed = 0; passed < 2; passed++)
			if (sums[health_counter(i, passed)] != 0)
				metrics_add(page, (double) sums[health_counter(i, passed)],
							"etcd_server_healthchecks_total{name=\"%s\",status=\"%s\",type=\"%s\"}",
							checks[i].name, passed ? "success" : "error", checks[i].type);
}

/* ==== counters ==== */

/*
 * Runs in any process.  Nothing is locked.  When a process has ended, the postmaster adds its
 * counters to ended_counters and then frees its slot.
 */

static const ListedCounter listed[] = {
#define RUSD_COUNTER(symbol, name, labels, help) {name, labels, help},
#include "base/activity/metriclist.h"
};

static const ListedCounter listed_gauges[] = {
#define RUSD_GAUGE(symbol, name, help) {name, "", help},
#include "base/activity/metriclist.h"
};

static const ListedHistogram histograms[] = {
#define RUSD_HISTOGRAM(symbol, name, first, per_second, bounds, help)                              \
	{{name, "", help}, HISTOGRAM_##symbol, bounds, first, NULL, per_second},
#include "base/activity/metriclist.h"
};

/* How often the counters are added up at most. */
#define SUM_TRIES 20

static void
add_requests(uint64_t *sums, const BackendArea *area)
{
	uint32_t used = atomic_load_explicit(&area->operations_used, memory_order_relaxed);

	for (uint32_t operation = 0; used != 0 && operation < OPERATION_COUNT; operation++, used >>= 1)
		for (uint32_t i = 0; (used & 1) != 0 && i < 2 * (REQUEST_BOUNDS + 2); i++)
			sums[request_histogram(operation, true) + i] +=
				metrics_load(&area->counters[request_histogram(operation, true) + i]);
}

static void
add_area(uint64_t *sums, const BackendArea *area)
{
	add_requests(sums, area);
	for (uint32_t i = 0; i < COUNTER_COUNT; i++)
		sums[i] += metrics_load(&area->counters[i]);
	for (uint32_t method = 0; method < METHODS_COUNTED; method++)
		if (atomic_load_explicit(&area->method_used[method], memory_order_relaxed) != 0)
			for (uint32_t i = call_counter(method, 0); i < call_counter(method + 1, 0); i++)
				sums[i] += metrics_load(&area->counters[i]);
}

/*
 * The postmaster may move the counters of an ended process meanwhile.  A sum without them would
 * look like a counter that has begun anew.  But nobody waits for a postmaster that stands still.
 */
static void
sum_counters(const Shm *shm, uint64_t *sums, void (*add_slot)(uint64_t *, const BackendArea *))
{
	const _Atomic uint32_t *moved = &shm->requests->counters_moved;

	for (int tries = 1; tries <= SUM_TRIES; tries++)
	{
		uint32_t before = atomic_load_explicit(moved, memory_order_acquire);
		uint32_t slot;
		uint32_t i;

		if (before % 2 != 0 && tries < SUM_TRIES)
		{
			(void) sched_yield();
			continue;
		}
		for (i = 0; i < SLOT_COUNTERS; i++)
			sums[i] = metrics_load(&shm->ended_counters[i]);
		for (slot = 0; slot < shm->layout.slot_count; slot++)
		{
			if (atomic_load_explicit(&shm->heads[slot].state, memory_order_acquire) == SLOT_FREE)
				continue;
			add_slot(sums, shm->areas[slot]);
		}
		atomic_thread_fence(memory_order_acquire);
		if (before % 2 == 0 && atomic_load_explicit(moved, memory_order_relaxed) == before)
			return;
	}
}

void
metrics_sum_latencies(const Shm *shm, uint64_t buckets[REQUEST_BOUNDS + 1])
{
	uint64_t sums[SLOT_COUNTERS];

	sum_counters(shm, sums, add_requests);
	for (uint32_t bucket = 0; bucket <= REQUEST_BOUNDS; bucket++)
	{
		buckets[bucket] = 0;
		for (uint32_t i = 0; i < 2 * OPERATION_COMPACT; i++)
			buckets[bucket] += sums[request_histogram(i / 2, i % 2) + bucket];
	}
}

void
metrics_of_counters(MetricsPage *page, const Shm *shm)
{
	uint64_t sums[SLOT_COUNTERS];
	uint32_t i;
	uint32_t slot;

	sum_counters(shm, sums, add_area);
	for (i = 0; i < lengthof(listed); i++)
	{
		if (i == 0 || strcmp(listed[i - 1].name, listed[i].name) != 0)
			metrics_head(page, listed[i].name, "counter", listed[i].help);
		if (listed[i].labels[0] != '\0')
			metrics_add(page, (double) sums[i], "%s{%s}", listed[i].name, listed[i].labels);
		else
			metrics_add(page, (double) sums[i], "%s", listed[i].name);
	}
	for (i = 0; i < lengthof(listed_gauges); i++)
	{
		uint64_t sum = 0;

		for (slot = 0; slot < shm->layout.slot_count; slot++)
			if (atomic_load_explicit(&shm->heads[slot].state, memory_order_acquire) == SLOT_LIVE)
				sum += metrics_load(&shm->areas[slot]->gauges[i]);
		metrics_gauge(page, listed_gauges[i].name, listed_gauges[i].help, sum);
	}
	for (i = 0; i < lengthof(histograms); i++)
	{
		metrics_head(page, histograms[i].head.name, "histogram", histograms[i].head.help);
		metrics_histogram(page, &histograms[i], "", sums);
	}
	metrics_of_calls(page, sums);
	metrics_of_requests(page, sums);
	metrics_of_checks(page, shm, sums);
	metrics_of_latencies(page, shm, sums);
}
