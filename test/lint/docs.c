/*
 * docs.c
 *	  Prints the references of doc/ that are made from lists: docs
 * parameters|errors|files|waitevents|metrics.
 *
 * A program of its own, so that the server needs no hidden option; run by test/lint/make-docs.
 *
 * test/lint/docs.c
 */
#include "rusd.h"

#include "base/activity/figures.h"
#include "base/ipc/timelinefile.h"
#include "base/ipc/waitevent.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "etcdformat/etcdlog/etcdlog.h"
#include "replication/history/awaited.h"
#include "replication/history/fence.h"
#include "replication/membership/olddata.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/repair.h"
#include "storage/wal/segment.h"

static void
print_errors_between(Status first, Status end, const char *title)
{
	printf("\n## %s\n\n| symbol | gRPC code | text |\n|---|---|---|\n", title);
	for (Status status = first; status < end; status++)
		printf("| `%s` | %d %s | `%s` |\n", status_name(status), status_grpc_code(status),
			   grpc_code_name(status_grpc_code(status)), status_text(status));
}

static void
print_errors(void)
{
	printf("# Errors\n\nGenerated from `src/include/base/utils/errlist.h` by `make docs`; do not "
		   "edit.\n");
	printf(
		"\nAfter a timeout, leader change or lost connection, the outcome of a write is unknown\n"
		"(see [Durability](../cluster.md#durability)).\n");
	print_errors_between((Status) 1, RUSD_TOO_MANY_REQUESTS, "Declared by etcd");
	print_errors_between(RUSD_TOO_MANY_REQUESTS, RUSD_AGAIN, "Other server and gRPC errors");
	print_errors_between(RUSD_AGAIN, RUSD_LEVEL_TOO_LOW, "Internal errors");
	printf("\nClients see these only after corruption or a server fault, except "
		   "`RIGHTS_CHANGED` (D44).\n");
	print_errors_between(RUSD_LEVEL_TOO_LOW, RUSD_STATUS_COUNT,
						 "Authentication and rusd-specific errors");
}

static void
print_wait_events(void)
{
	printf("# Wait events\n\nGenerated from `src/include/base/ipc/waiteventlist.h` by `make docs`; "
		   "do not "
		   "edit.\n"
		   "The metric `rusd_process_state_seconds` shows what each process is waiting for.\n\n"
		   "| name | meaning |\n|---|---|\n");
#define RUSD_WAIT(symbol, name, sentence) printf("| `%s` | %s |\n", name, sentence);
#include "base/ipc/waiteventlist.h"
#undef RUSD_WAIT
}

static void
print_start_reasons(void)
{
#define START_SECTION(title)                                                                       \
	printf("\n### %s\n\n| Row | Condition | Action | Message | Advice |\n|---|---|---|---|---|\n", \
		   title);
#define START_REASON(symbol, row, action, condition, message, advice)                              \
	printf("| <a id=\"%s\"></a>%s | %s | %s | %s | %s |\n", row, row, condition, #action, message, \
		   advice);
#include "replication/membership/reasonlist.h"
}

static void
print_files(void)
{
	printf("# Files in the data directory\n\nGenerated from "
		   "`src/include/bootstrap/datadir/filelist.h` by `make docs`; do not edit.\n\n"
		   "Names are relative to `DATA/member`. Before you copy or delete a file, read\n[Data "
		   "directory](configuration.md#data-directory).\n\n"
		   "| file | meaning | writer | lifetime |\n|---|---|---|---|\n");
#define RUSD_FILE(name, rest, role, meaning, writer, lifetime)                                     \
	printf("| `%s` | %s | %s | %s |\n", name rest, meaning, writer, lifetime);
#include "bootstrap/datadir/filelist.h"
}

static void
print_metrics(void)
{
	printf("# Metrics\n\nGenerated from `src/include/base/activity/metriclist.h` and "
		   "`src/backend/base/activity` by\n`make docs`; do not edit.\n\n"
		   "## Counters\n\n| name | labels | meaning |\n|---|---|---|\n");
#define RUSD_COUNTER(symbol, name, labels, help) printf("| `%s` | %s | %s |\n", name, labels, help);
#include "base/activity/metriclist.h"
	printf("\n## Gauges\n\nSummed over running processes.\n\n| name | meaning |\n|---|---|\n");
#define RUSD_GAUGE(symbol, name, help) printf("| `%s` | %s |\n", name, help);
#include "base/activity/metriclist.h"
	printf("\n## Histograms\n\nBucket bounds increase by a factor of 2.\n\n"
		   "| name | first bound | bounds | meaning |\n|---|---|---|---|\n");
#define RUSD_HISTOGRAM(symbol, name, first, per_second, bounds, help)                              \
	printf("| `%s` | %g s | %d | %s |\n", name, (double) (first) / (per_second), bounds, help);
#include "base/activity/metriclist.h"
	printf("\n## Peer metrics\n\nLabels are hexadecimal member IDs. `Remote` is accompanied by "
		   "`Local`.\n\n| name | label | meaning |\n|---|---|---|\n");
#define RUSD_PEER_COUNTER(symbol, name, labels, help)                                              \
	if (name[0] != '\0')                                                                           \
		printf("| `%s` | %s | %s |\n", name, labels, help);
#include "base/activity/metriclist.h"
#define RUSD_PEER_HISTOGRAM(symbol, name, labels, first_ns, bounds, help)                          \
	printf("| `%s` | %s | Histogram, %d bounds from %g s. %s |\n", name, labels, bounds,           \
		   first_ns / 1e9, help);
#include "base/activity/metriclist.h"
}

int
main(int argc, char **argv)
{
	const char *what = argc == 2 ? argv[1] : "";

	if (strcmp(what, "parameters") == 0)
		config_print_markdown();
	else if (strcmp(what, "starting") == 0)
		print_start_reasons();
	else if (strcmp(what, "errors") == 0)
		print_errors();
	else if (strcmp(what, "files") == 0)
		print_files();
	else if (strcmp(what, "waitevents") == 0)
		print_wait_events();
	else if (strcmp(what, "metrics") == 0)
		print_metrics();
	else
	{
		(void) fprintf(stderr, "usage: docs parameters|errors|files|waitevents|metrics\n");
		return 2;
	}
	return 0;
}
