/*
 * metrics_int.h
 *	  The page of /metrics while it is written, and the functions that add its lines.
 *
 * src/backend/base/activity/metrics_int.h
 */
#ifndef METRICS_INT_H
#define METRICS_INT_H

#include "base/activity/metrics.h"
#include "base/ipc/control.h"

typedef struct MetricsPage
{
	char *buffer;
	size_t size;
	size_t length; /* length of the whole page, even if it does not fit into buffer */
} MetricsPage;

/* A row of metriclist.h. */
typedef struct ListedCounter
{
	const char *name;
	const char *labels;
	const char *help;
} ListedCounter;

typedef struct ListedHistogram
{
	ListedCounter head;
	uint32_t first; /* index of the histogram's first counter */
	uint32_t bounds;
	/* The lowest bound.  Each further bound is twice the previous bound. */
	uint64_t first_bound;
	const uint64_t *listed_bounds; /* all bounds, or NULL if they follow from first_bound */
	uint64_t per_second;
} ListedHistogram;

/* ---- counters.c ---- */
/* Adds a line: name and labels by `format`, and the value as Go's client for Prometheus writes it. */
extern void metrics_add(MetricsPage *page, double value, const char *format, ...) printf_like(3, 4);
extern void metrics_head(MetricsPage *page, const char *name, const char *type, const char *help);
extern void metrics_gauge(MetricsPage *page, const char *name, const char *help, uint64_t value);
/* `sums` holds all counters.  `label` is "", or labels with a comma at the end. */
extern void metrics_histogram(MetricsPage *page, const ListedHistogram *histogram,
							  const char *label, const uint64_t *sums);

static inline uint64_t
metrics_load(const _Atomic uint64_t *word)
{
	return atomic_load_explicit(word, memory_order_relaxed);
}

/* ---- lines of /metrics: each function is in the file of its subject, for example metrics.c ---- */
extern void metrics_of_counters(MetricsPage *page, const Shm *shm);

#endif /* METRICS_INT_H */
