/*
 * check.c
 *	  check perf: measures how fast a cluster takes puts.
 *
 * src/bin/rusdctl/check.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <math.h>
#include <sys/random.h>
#include <sys/wait.h>
#include <unistd.h>

#include "advise.h"
#include "base/port/fork.h"
#include "c.h"
#include "ctl.h"

typedef struct Load
{
	const char *prefix;
	int key_size; /* bytes that follow the prefix */
	int value_size;
	int clients;
	/* puts per second of all clients together, or 0 for as many as the server can answer */
	int rate;
	int count;   /* total number of puts, or 0 for no limit */
	int seconds; /* how long the run lasts, or 0 for no limit */
} Load;

typedef struct LoadError
{
	const char *text;
	int64_t count;
	struct LoadError *next;
} LoadError;

typedef struct LoadReport
{
	double rate;    /* successful puts per second */
	double slowest; /* the longest time of a put, in seconds */
	double deviation;
	LoadError *errors;
	bool is_interrupted; /* a signal has ended the run early */
} LoadReport;

/* ==== the load ==== */

/*
 * Each client is a process with a connection of its own.  It reads from a pipe that all clients
 * share, and writes to a second one.  Each byte that it reads permits it one put.  It writes the
 * outcome of the put to the second pipe.  It ends when the first pipe is closed.
 */

/*
 * If a put is late by more than this time (in ns), it is left out.  Otherwise a burst of puts would
 * follow each delay.
 */
#define MAX_LATE 10000000

/* Smaller than PIPE_BUF, so that the reports of several clients do not mix in the pipe. */
typedef struct Outcome
{
	/* how long the put took in ns, or -1 if the client only reports that it is ready */
	int64_t took;
	char error[248]; /* the error of the put, or "" */
} Outcome;

typedef struct Running
{
	const Load *load;
	/* the pipe for permits, or -1 if no more puts are permitted */
	int permits;
	int outcomes;
	int64_t began;
	int64_t next; /* when the next put is to be permitted */
	int64_t given;
	int64_t answered; /* how many puts have ended, with or without an error */
	int ready;        /* how many clients are ready */
	int64_t done;
	double sum; /* sum of the times that successful puts took, in seconds */
	double squares;
	LoadReport report;
} Running;

/* ---- a client ---- */

static ProtobufCBinaryData
filled(const char *prefix, int size)
{
	ProtobufCBinaryData all = {strlen(prefix) + (size_t) size, NULL};

	all.data = ctl_alloc(all.len + 1);
	memset(all.data, '0', all.len);
	memcpy(all.data, prefix, strlen(prefix));
	return all;
}

does_not_return static void
load_work(const Load *load, int number)
{
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
	/* Each client tries a different endpoint first, so that the load is spread over all of them. */
	Failover failover = {.current = (size_t) number % ctl.endpoint_count};
	Outcome outcome = {.took = -1};
	const void *mark;
	char permit;

	put.key = filled(load->prefix, load->key_size);
	put.value = filled("", load->value_size);
	(void) failover_connect(&failover, 0);
	mark = ctl_mark();
	while (write(STDOUT_FILENO, &outcome, sizeof(outcome)) == (ssize_t) sizeof(outcome) &&
		   read(STDIN_FILENO, &permit, 1) == 1)
	{
		int64_t began = client_now();
		uint64_t number = 0;
		char digits[17];
		CtlError error;
		bool done;

		Check(getrandom(&number, sizeof(number), 0) == sizeof(number));
		snprintf(digits, sizeof(digits), "%016" PRIx64, number);
		memcpy(put.key.data + strlen(load->prefix), digits, sizeof(digits) - 1);
		done = failover_connect(&failover, 0) != NULL &&
			   ctl_try(failover.client, &put_method, &put.base, &error) != NULL;
		outcome.took = client_now() - began;
		if (!done && failover.client != NULL)
			failover_drop(&failover, &error);
		snprintf(outcome.error, sizeof(outcome.error), "%.*s", (int) sizeof(outcome.error) - 1,
				 done ? "" : failover.text);
		failover_reset(&failover);
		ctl_release(mark);
	}
	_exit(0);
}

static void
start_clients(Running *r)
{
	int permits[2];
	int outcomes[2];

	if (pipe2(permits, O_CLOEXEC) != 0 || pipe2(outcomes, O_CLOEXEC) != 0)
		ctl_fail(EXIT_ERROR, "could not create a pipe: %s", strerror(errno));
	for (int i = 0; i < r->load->clients; i++)
	{
		pid_t pid = fork_process(OUTLIVES_PARENT);

		if (pid < 0)
			ctl_fail(EXIT_ERROR, "could not start client %d: %s", i + 1, strerror(errno));
		if (pid > 0)
			continue;
		if (dup2(permits[0], STDIN_FILENO) < 0 || dup2(outcomes[1], STDOUT_FILENO) < 0)
			_exit(EXIT_ERROR);
		closefrom(STDERR_FILENO + 1);
		load_work(r->load, i);
	}
	close(permits[0]);
	close(outcomes[1]);
	r->permits = permits[1];
	r->outcomes = outcomes[0];
}

/* ---- all clients ---- */

static void
add_error(LoadReport *report, const char *text)
{
	LoadError *e = report->errors;

	while (e != NULL && strcmp(e->text, text) != 0)
		e = e->next;
	if (e == NULL)
	{
		e = ctl_alloc(sizeof(*e));
		e->text = ctl_printf("%s", text);
		e->next = report->errors;
		report->errors = e;
	}
	e->count++;
}

/* Waits for outcomes, and counts them.  Returns false when all clients have ended. */
static bool
take_outcomes(Running *r)
{
	Outcome outcomes[64];
	ssize_t length = read(r->outcomes, outcomes, sizeof(outcomes));

	for (ssize_t i = 0; i < length / (ssize_t) sizeof(Outcome); i++)
	{
		const Outcome *o = &outcomes[i];
		double seconds = (double) o->took / NS_PER_S;

		if (o->took < 0)
			r->ready++;
		else
			r->answered++;
		if (o->error[0] != '\0')
			add_error(&r->report, o->error);
		else if (o->took >= 0)
		{
			r->done++;
			r->sum += seconds;
			r->squares += seconds * seconds;
			r->report.slowest = Max(r->report.slowest, seconds);
		}
	}
	return length > 0;
}

/*
 * Gives the clients permits for further puts.  Each client has at most two permits: one for the put
 * that it is making, and one for the next.
 */
static void
give_permits(Running *r)
{
	static const char permits[64];
	const Load *load = r->load;
	int64_t now = client_now();
	int64_t count = Min((int64_t) sizeof(permits), load->clients * 2 - (r->given - r->answered));

	if (r->report.is_interrupted || (load->count > 0 && r->given == load->count) ||
		(load->seconds > 0 && now >= r->began + (int64_t) load->seconds * NS_PER_S))
	{
		close(r->permits);
		r->permits = -1;
		return;
	}
	if (load->count > 0)
		count = Min(count, load->count - r->given);
	if (load->rate > 0)
	{
		int64_t between = NS_PER_S / load->rate;

		r->next = Max(r->next, now - MAX_LATE);
		count = Min(count, now < r->next ? 0 : (now - r->next) / between + 1);
		r->next += count * between;
	}
	if (count > 0 && write(r->permits, permits, (size_t) count) != count)
		ctl_fail(EXIT_ERROR, "client processes exited: %s", strerror(errno));
	r->given += count;
}

/* If standard error is a terminal, shows the progress there, always in the same line. */
static void
show_progress(const Running *r)
{
	static int shown = -1;
	int64_t seconds = (client_now() - r->began) / NS_PER_S;
	int64_t all = r->load->count > 0 ? r->load->count : r->load->seconds;
	int64_t part = r->load->count > 0 ? r->answered : Min(seconds, all);
	int percent = (int) (part * 100 / all);

	if (percent == shown || !isatty(STDERR_FILENO))
		return;
	shown = percent;
	fprintf(stderr, "\r%" PRId64 " / %" PRId64 " [%-50.*s] %d%%%s", part, all, percent / 2,
			"--------------------------------------------------", percent, part == all ? "\n" : "");
}

static void
run_workers(Running *r)
{
	struct pollfd fds[] = {{.fd = r->outcomes, .events = POLLIN},
						   {.fd = interrupt_fd(), .events = POLLIN}};

	for (;;)
	{
		if (r->permits >= 0)
			give_permits(r);
		/* A put may be due before any outcome comes, so wait for a millisecond at most. */
		if (poll(fds, lengthof(fds), r->permits >= 0 ? 1 : -1) > 0 && fds[1].revents != 0)
		{
			r->report.is_interrupted = true;
			fds[1].fd = -1;
		}
		if (fds[0].revents != 0 && !take_outcomes(r))
			return;
		show_progress(r);
	}
}

static LoadReport
load_run(const Load *load)
{
	Running r = {.load = load};
	double average;

	/* blocks the signals here and in the clients, so that an interrupt does not end them */
	(void) interrupt_fd();
	start_clients(&r);
	while (r.ready < load->clients && take_outcomes(&r))
		;
	r.began = r.next = client_now();
	run_workers(&r);
	while (wait(NULL) > 0)
		;
	r.report.rate = (double) r.done * NS_PER_S / (double) (client_now() - r.began);
	average = r.sum / (double) Max(r.done, 1);
	r.report.deviation = sqrt(Max(r.squares / (double) Max(r.done, 1) - average * average, 0));
	return r.report;
}

/* ==== the command ==== */

/*
 * The loads, the limits and the printed lines are the same as in etcdctl.  So both programs judge a
 * cluster alike.
 */

#define ENOUGH 0.9 /* check perf fails at this fraction of the wanted rate, or below it */
#define MAX_SLOWEST 0.5
#define MAX_DEVIATION 0.1
/*
 * At the end, one request deletes all keys of the check, which may be millions.  This request gets
 * at least this time.
 */
#define CLEANUP_NS ((int64_t) 30 * 1000000000)
#define RESIDENT "process_resident_memory_bytes"

static const char *load_name = "s", *prefix = "";
static bool auto_compact, auto_defrag;

static Flag check_flags[] = {
	{"auto-compact", FLAG_BOOL, &auto_compact, "compact the history after the test"},
	{"auto-defrag", FLAG_BOOL, &auto_defrag, "defragment after the test"},
	{"load", FLAG_TEXT, &load_name, "workload size: s, m, l or xl", "s", "s m l xl"},
	{"prefix", FLAG_TEXT, &prefix, "prefix for the test keys; must contain no keys",
	 "/etcdctl-check-NAME/"},
	{0}};

/* ---- before and after ---- */

/*
 * Returns the number of the chosen load, from 0 to 3.  Ends the program if a key already begins
 * with `prefix`, because the check would delete this key at its end.
 */
static int
check_begin(int argc, const char *name)
{
	static const char *const names[] = {"s", "m", "l", "xl", "small", "medium", "large", "xLarge"};
	Etcdserverpb__RangeRequest any = ETCDSERVERPB__RANGE_REQUEST__INIT;
	size_t i = 0;

	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "check %s command accepts no arguments", name);
	while (i < lengthof(names) && strcmp(names[i], load_name) != 0)
		i++;
	if (i == lengthof(names))
		ctl_fail(EXIT_UNSUPPORTED, "unknown load option %s", load_name);
	if (*prefix == '\0')
		prefix = ctl_printf("/etcdctl-check-%s/", name);
	prefix_range(prefix, &any.key, &any.range_end);
	any.limit = 1;
	any.keys_only = true;
	if (((const Etcdserverpb__RangeResponse *) ctl_call(&range_method, &any.base))->n_kvs > 0)
		ctl_fail(EXIT_INVALID_INPUT, "prefix %s has keys. Delete with `%s` first",
				 quoted(prefix, strlen(prefix)),
				 advised_text((Advised){"del", .added = advised_word("--prefix -- ", prefix),
										.omitted = "command-timeout dial-timeout"}));
	return (int) i % 4;
}

static void
check_clean_up(void)
{
	Etcdserverpb__DeleteRangeRequest all = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
	Etcdserverpb__CompactionRequest compaction = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
	Etcdserverpb__DefragmentRequest defragment = ETCDSERVERPB__DEFRAGMENT_REQUEST__INIT;
	const Etcdserverpb__DeleteRangeResponse *reply;
	CtlError why;

	ctl.command_timeout = Max(ctl.command_timeout, CLEANUP_NS);
	prefix_range(prefix, &all.key, &all.range_end);
	reply = ctl_attempt(&delete_method, &all.base, &why);
	if (reply == NULL)
		printf("FAIL: Cleanup failed during key deletion: ERROR(%s)\n", why.text);
	else if (auto_compact)
	{
		compaction.revision = reply->header->revision;
		compaction.physical = true;
		printf("Compacting with revision %" PRId64 "\n", compaction.revision);
		(void) ctl_call(&compact_method, &compaction.base);
		printf("Compacted with revision %" PRId64 "\n", compaction.revision);
	}
	for (size_t i = 0; auto_defrag && i < ctl.endpoint_count; i++)
	{
		const char *name = quoted(ctl.endpoints[i], strlen(ctl.endpoints[i]));

		printf("Defragmenting %s\n", name);
		if (ctl_ask(ctl.endpoints[i], &defragment_method, &defragment.base, &why) == NULL)
			ctl_fail(EXIT_ERROR, "%s", why.text);
		printf("Defragmented %s\n", name);
	}
}

static bool
print_errors(const LoadError *errors)
{
	if (errors != NULL)
		puts("FAIL: too many errors");
	for (const LoadError *e = errors; e != NULL; e = e->next)
		printf("FAIL: ERROR(%s) -> %" PRId64 "\n", e->text, e->count);
	return errors == NULL;
}

/* ---- perf ---- */

static int
run_perf(int argc, char **argv)
{
	static const struct
	{
		int rate;
		int clients;
	} loads[] = {{150, 50}, {1000, 200}, {8000, 500}, {15000, 1000}};
	int size = check_begin(argc, "perf");
	Load load = {.prefix = prefix,
				 .key_size = 256,
				 .value_size = 1024,
				 .clients = loads[size].clients,
				 .rate = loads[size].rate,
				 .seconds = 60};
	LoadReport r = load_run(&load);
	bool passed;

	(void) argv;
	check_clean_up();
	passed = print_errors(r.errors);
	if (r.rate <= ENOUGH * load.rate)
		printf("FAIL: Throughput too low: %d writes/s\n", (int) r.rate + 1);
	else
		printf("PASS: Throughput is %d writes/s\n", (int) r.rate + 1);
	if (r.slowest > MAX_SLOWEST)
		printf("Slowest request took too long: %fs\n", r.slowest);
	else
		printf("PASS: Slowest request took %fs\n", r.slowest);
	if (r.deviation > MAX_DEVIATION)
		printf("Stddev too high: %fs\n", r.deviation);
	else
		printf("PASS: Stddev is %fs\n", r.deviation);
	passed = passed && r.rate > ENOUGH * load.rate && r.slowest <= MAX_SLOWEST &&
			 r.deviation <= MAX_DEVIATION;
	puts(passed ? "PASS" : "FAIL");
	return passed ? 0 : EXIT_ERROR;
}

/* ---- datascale ---- */

/*
 * Returns the memory of the server at the first endpoint in bytes, or 0 if the server does not
 * report it.
 */
static double
resident_memory(const char *when)
{
	CtlError why;
	const char *answer =
		http_get(ctl.endpoints[0], "/metrics", &ctl.access.connect, ctl.command_timeout, &why);
	const char *line = answer != NULL ? strstr(answer, "\n" RESIDENT " ") : NULL;

	if (line != NULL)
		return strtod(line + strlen("\n" RESIDENT " "), NULL);
	if (answer == NULL)
		ctl_complain("%s", why.text);
	printf("FAIL: Could not read " RESIDENT " %s the put operations.\n", when);
	return 0;
}

static int
run_datascale(int argc, char **argv)
{
	static const struct
	{
		int count;
		int clients;
	} loads[] = {{10000, 50}, {100000, 200}, {1000000, 500}, {3000000, 1000}};
	int size = check_begin(argc, "datascale");
	Load load = {.prefix = prefix,
				 .key_size = 512,
				 .value_size = 512,
				 .clients = loads[size].clients,
				 .count = loads[size].count};
	double before = resident_memory("before");
	double after;
	LoadReport r;

	(void) argv;
	if (before <= 0)
		return EXIT_ERROR;
	printf("Start data scale check for work load [%d key-value pairs, %d bytes per key-value, %d "
		   "concurrent clients].\n",
		   load.count, load.key_size + load.value_size, load.clients);
	r = load_run(&load);
	after = resident_memory("after");
	check_clean_up();
	if (r.is_interrupted)
		ctl_fail(EXIT_ERROR, "interrupted");
	if (after <= 0 || !print_errors(r.errors))
		return EXIT_ERROR;
	printf("PASS: Approximate system memory used : %.2f MB.\n", (after - before) / (1 << 20));
	return 0;
}

/* ---- the commands ---- */

const Command check_group[] = {
	{"datascale", "", "Measure the server's memory use for a workload", run_datascale, check_flags,
	 "Writes 10,000, 100,000, 1 million or 3 million keys of 1 kB, then deletes them.  Memory is\n"
	 "measured on the first endpoint."},
	{"perf", "", "Check the cluster's write performance", run_perf, check_flags,
	 "Writes 150, 1000, 8000 or 15000 keys per second from 50, 200, 500 or 1000 clients for a\n"
	 "minute, then deletes them.  Passes if throughput reaches 90% of the target, no request\n"
	 "exceeds 500 ms, and the standard deviation is at most 100 ms."},
	{0}};
