/*
 * metrics.h
 *	  Counters and the text of /metrics.
 *
 * src/include/base/activity/metrics.h
 */
#ifndef ACTIVITY_METRICS_H
#define ACTIVITY_METRICS_H

#include "base/format/restored.h"
#include "base/ipc/area.h"
#include "base/ipc/process.h"
#include "base/ipc/slot.h"

typedef enum HealthCheck
{
#define RUSD_CHECK(type, name) CHECK_##type##_##name,
#include "base/activity/checklist.h"
#undef RUSD_CHECK
	CHECK_COUNT
} HealthCheck;

StaticAssert(CHECK_COUNT <= SHM_HEALTH_CHECKS, "each check has its result");

/* The label client_api_version.  Clients choose the text, so the values must be limited. */
typedef enum ApiVersion
{
	API_VERSION_UNKNOWN, /* the client has sent none */
	API_VERSION_OTHER,
	API_VERSION_3_0, /* followed by 3.1 to 3.9 */
	API_VERSION_COUNT = API_VERSION_3_0 + 10
} ApiVersion;

typedef enum Operation
{
#define RUSD_OPERATION(symbol, label) OPERATION_##symbol,
#include "base/activity/operationlist.h"
	OPERATION_COUNT
} Operation;

/* etcd's bounds for whole requests, and for the work of reading a range or applying an entry. */
#define REQUEST_FIRST_NS 1000000
#define REQUEST_BOUNDS 14
#define WORK_FIRST_NS 100000
#define WORK_BOUNDS 20

/* A histogram has a counter for each bound, one for longer times, and one for the sum of times. */
typedef enum Counter
{
#define RUSD_COUNTER(symbol, name, labels, help) COUNTER_##symbol,
#include "base/activity/metriclist.h"
	COUNTER_LISTED,
	COUNTER_LAST_LISTED = COUNTER_LISTED - 1,
#define RUSD_HISTOGRAM(symbol, name, first, per_second, bounds, help)                              \
	HISTOGRAM_##symbol, HISTOGRAM_END_##symbol = HISTOGRAM_##symbol + (bounds) + 1,
#include "base/activity/metriclist.h"
	/* For each HealthCheck, its failures and then its successes. */
	COUNTER_CHECKS,
	/* For each ApiVersion, its unary calls and then its streams. */
	COUNTER_REQUESTS = COUNTER_CHECKS + 2 * CHECK_COUNT,
	/* The histograms of ranges that have succeeded, and of those that have failed. */
	COUNTER_RANGE_TIMES = COUNTER_REQUESTS + 2 * API_VERSION_COUNT,
	COUNTER_COUNT = COUNTER_RANGE_TIMES + 2 * (WORK_BOUNDS + 2)
} Counter;

typedef enum Gauge
{
#define RUSD_GAUGE(symbol, name, help) GAUGE_##symbol,
#include "base/activity/metriclist.h"
	GAUGE_COUNT
} Gauge;

StaticAssert(GAUGE_COUNT <= SLOT_GAUGES, "gauges fit into a slot");

/* What a member counts about its connections with one other member. */
typedef enum PeerCounter
{
#define RUSD_PEER_COUNTER(symbol, name, labels, help) PEER_##symbol,
#include "base/activity/metriclist.h"
	PEER_LISTED,
	PEER_LAST_LISTED = PEER_LISTED - 1,
#define RUSD_PEER_HISTOGRAM(symbol, name, labels, first_ns, bounds, help)                          \
	PEER_HISTOGRAM_##symbol, PEER_HISTOGRAM_END_##symbol = PEER_HISTOGRAM_##symbol + (bounds) + 1,
#include "base/activity/metriclist.h"
	PEER_COUNTER_COUNT
} PeerCounter;

enum
{
#define RUSD_HISTOGRAM(symbol, name, first, per_second, bounds, help)                              \
	HISTOGRAM_FIRST_##symbol = (first), HISTOGRAM_BOUNDS_##symbol = (bounds),
#define RUSD_PEER_HISTOGRAM(symbol, name, labels, first_ns, bounds, help)                          \
	PEER_HISTOGRAM_FIRST_##symbol = (first_ns), PEER_HISTOGRAM_BOUNDS_##symbol = (bounds),
#include "base/activity/metriclist.h"
};

StaticAssert(PEER_COUNTER_COUNT <= PEER_COUNTERS, "counters of a member fit into a slot");

/* Each method has CALL_COUNTERS counters.  They come after the counters of metriclist.h. */
#define CALL_TIME_BOUNDS 11

typedef enum CallCounter
{
	CALLS_STARTED,
	CALLS_RECEIVED, /* messages that clients have sent */
	CALLS_SENT,
	CALLS_HANDLED, /* a counter for each gRPC code that calls end with */
	/* histogram of how long calls took; counted only with --metrics=extensive */
	CALLS_TIMES = CALLS_HANDLED + GRPC_CODES,
	CALL_COUNTERS = CALLS_TIMES + CALL_TIME_BOUNDS + 2
} CallCounter;

#define CALL_COUNTERS_END (COUNTER_COUNT + METHODS_COUNTED * CALL_COUNTERS)

StaticAssert(CALL_COUNTERS_END + 2 * OPERATION_COUNT * (REQUEST_BOUNDS + 2) <= SLOT_COUNTERS,
			 "counters fit into a slot");
StaticAssert(COUNTER_COUNT + 2 * OPERATION_COUNT * (WORK_BOUNDS + 2) <= CALL_COUNTERS_END,
			 "the applier's histograms fit");
StaticAssert(OPERATION_COUNT <= 32, "BackendArea.operations_used has a bit for each");

/* Counted from the end, so that frequent operations share a page with BackendArea.traffic. */
static inline uint32_t
request_histogram(uint32_t operation, bool has_failed)
{
	return SLOT_COUNTERS - (2 * operation + has_failed + 1) * (REQUEST_BOUNDS + 2);
}

static inline uint32_t
range_histogram(bool has_failed)
{
	return COUNTER_RANGE_TIMES + (has_failed ? WORK_BOUNDS + 2 : 0);
}

/* Only in the applier's area.  It serves no calls, so these take the place of call counters. */
static inline uint32_t
apply_histogram(uint32_t operation, bool has_failed)
{
	return COUNTER_COUNT + (2 * operation + has_failed) * (WORK_BOUNDS + 2);
}

/*
 * `what` is a CallCounter, or CALLS_HANDLED + a gRPC code, or CALLS_TIMES + a place in the
 * histogram.
 */
static inline Counter
call_counter(uint32_t method, uint32_t what)
{
	return (Counter) (COUNTER_COUNT + method * CALL_COUNTERS + what);
}

/* Raises a counter without a lock.  So only the process that owns the area may call this. */
static inline void
count(BackendArea *area, Counter counter, uint64_t by)
{
	atomic_store_explicit(&area->counters[counter],
						  atomic_load_explicit(&area->counters[counter], memory_order_relaxed) + by,
						  memory_order_relaxed);
}

/* The other counters of a method are visible only after this. */
static inline void
count_started(BackendArea *area, uint32_t method)
{
	atomic_store_explicit(&area->method_used[method], 1, memory_order_relaxed);
	count(area, call_counter(method, CALLS_STARTED), 1);
}

static inline ApiVersion
api_version_of(Bytes text)
{
	if (text.length == 3 && memcmp(text.data, "3.", 2) == 0 && text.data[2] >= '0' &&
		text.data[2] <= '9')
		return (ApiVersion) (API_VERSION_3_0 + text.data[2] - '0');
	return text.data == NULL ? API_VERSION_UNKNOWN : API_VERSION_OTHER;
}

static inline Counter
request_counter(uint32_t api_version, bool is_stream)
{
	return (Counter) (COUNTER_REQUESTS + 2 * api_version + is_stream);
}

static inline Counter
health_counter(uint32_t check, bool has_passed)
{
	return (Counter) (COUNTER_CHECKS + 2 * check + has_passed);
}

/* Only the process that owns the area may call this. */
static inline void
gauge_add(BackendArea *area, Gauge gauge, int64_t by)
{
	_Atomic uint64_t *place = &area->gauges[gauge];

	atomic_store_explicit(place, atomic_load_explicit(place, memory_order_relaxed) + (uint64_t) by,
						  memory_order_relaxed);
}

static inline void
count_peer(BackendArea *area, PeerCounter counter, uint64_t by)
{
	_Atomic uint64_t *place = &area->peer_counters[counter];

	atomic_store_explicit(place, atomic_load_explicit(place, memory_order_relaxed) + by,
						  memory_order_relaxed);
}

/* Only the process that owns the histogram may call this. */
static inline void
observe_time(_Atomic uint64_t *places, uint64_t first, uint32_t bounds, uint64_t time)
{
	uint32_t place = 0;

	for (uint64_t bound = first; place < bounds && time > bound; bound *= 2)
		place++;
	atomic_store_explicit(&places[place],
						  atomic_load_explicit(&places[place], memory_order_relaxed) + 1,
						  memory_order_relaxed);
	atomic_store_explicit(&places[bounds + 1],
						  atomic_load_explicit(&places[bounds + 1], memory_order_relaxed) + time,
						  memory_order_relaxed);
}

#define observe(area, symbol, time)                                                                \
	observe_time(&(area)->counters[HISTOGRAM_##symbol], HISTOGRAM_FIRST_##symbol,                  \
				 HISTOGRAM_BOUNDS_##symbol, time)
#define observe_peer(area, symbol, ns)                                                             \
	observe_time(&(area)->peer_counters[PEER_HISTOGRAM_##symbol], PEER_HISTOGRAM_FIRST_##symbol,   \
				 PEER_HISTOGRAM_BOUNDS_##symbol, ns)

static inline void
observe_request(BackendArea *area, Operation operation, bool has_failed, uint64_t ns)
{
	uint32_t used = atomic_load_explicit(&area->operations_used, memory_order_relaxed);

	atomic_store_explicit(&area->operations_used, used | UINT32_C(1) << operation,
						  memory_order_relaxed);
	observe_time(&area->counters[request_histogram(operation, has_failed)], REQUEST_FIRST_NS,
				 REQUEST_BOUNDS, ns);
}

/* `histogram` is the result of range_histogram() or apply_histogram(). */
static inline void
observe_work(BackendArea *area, uint32_t histogram, uint64_t ns)
{
	observe_time(&area->counters[histogram], WORK_FIRST_NS, WORK_BOUNDS, ns);
}

/* Counts this member's requests on keys and leases since its start, by bucket. */
extern void metrics_sum_latencies(const Shm *shm, uint64_t buckets[REQUEST_BOUNDS + 1]);

/* Counts how long a call of a method took.  To be called only if metrics_are_extensive(). */
extern void observe_call(BackendArea *area, uint32_t method, uint64_t ns);
extern bool metrics_are_extensive(void);

/* Values for /metrics that the caller reads from a snapshot of the store. */
typedef struct MetricsOfStore
{
	const char *cluster_version; /* for example "3.7.0"; "" while undecided */
	int64_t keys;                /* -1: not known now, because another state is being installed */
	int64_t quota;
	uint64_t quota_used;
	RestoredRecord restored;
} MetricsOfStore;

/*
 * Returns the length of the whole text, even if it did not fit.  Only a child of the postmaster may
 * call this.  The metrics process_* are about the postmaster, and this function finds it as the
 * parent of the calling process.
 */
extern size_t metrics_text(const Shm *shm, const MetricsOfStore *store, char *buffer, size_t size);

#endif /* ACTIVITY_METRICS_H */
