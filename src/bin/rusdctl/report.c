/*
 * report.c
 *	  report: writes an HTML report of the cluster's recent statistics.
 *
 * src/bin/rusdctl/report.c
 */
#include "rusd_fe.h"

#include <time.h>
#include <unistd.h>

#include "admin.pb-c.h"
#include "ctl.h"

/* Further members reuse the chart colours. */
#define REPORT_COLOURS 7
#define MS_PER_STEP 300000

typedef struct ReportMember
{
	const char *name;
	uint64_t id;
	const Rusdpb__FiguresResponse *stats;       /* NULL if the member did not respond */
	const Etcdserverpb__StatusResponse *status; /* likewise */
} ReportMember;

typedef struct Report
{
	ReportMember *members;
	size_t count;
	bool failed;      /* a member did not respond, or returned an error */
	uint64_t from_ms; /* the time axis of all charts */
	uint64_t to_ms;
	List deletes; /* of Rusdpb__FiguresDelete, the newest first */
	List slowest; /* of SlowRow, the slowest first */
} Report;

typedef struct SlowRow
{
	const Rusdpb__FiguresSlowRequest *request;
	const char *member;
} SlowRow;

/* Members report statistics in steps of MS_PER_STEP.  Each step is one point of a chart. */
typedef enum ChartUnit
{
	UNIT_PER_SECOND, /* a count, divided by the length of the step */
	UNIT_BYTES_PER_SECOND,
	UNIT_BYTES,
	UNIT_NS,
	UNIT_COUNT
} ChartUnit;

typedef struct Chart
{
	const char *title;
	ChartUnit unit;
	size_t offset; /* of the uint64_t value in Rusdpb__FiguresStep */
} Chart;

/*
 * A slower WAL sync delays writes noticeably.  Members round sync times up to 1, 2, 4, 8, ... ms,
 * so this must be one of those values.
 */
#define SLOW_SYNC_NS UINT64_C(128000000)

static void print_html(const char *text);

/* Returns a text such as "1 key" or "2 keys". */
static const char *
count_text(uint64_t count, const char *noun)
{
	return ctl_printf("%" PRIu64 " %s%s", count, noun, count == 1 ? "" : "s");
}

/* ==== charts ==== */

/*
 * A chart is stretched to the page width, which would distort text in its SVG.  Labels are
 * therefore outside the SVG, and keep their size on a phone.
 */

#define WIDTH 1000.0
#define HEIGHT 100.0
#define TIME_AXIS_LABELS 5
/* Members do not measure sync times and latencies above this. */
#define LONGEST_SYNC_NS 8.192e9
/* Steps further apart than this leave a gap in the line: the member was down in between. */
#define GAP_MS (5 * MS_PER_STEP / 2)

static double
x_coordinate(const Report *report, uint64_t time_ms)
{
	double length = (double) Max(report->to_ms - report->from_ms, 1);

	return time_ms <= report->from_ms ? 0 : (double) (time_ms - report->from_ms) * WIDTH / length;
}

static double
step_value(const Chart *chart, const Rusdpb__FiguresStep *step)
{
	double value =
		(double) *(const uint64_t *) (const void *) ((const char *) step + chart->offset);
	/*
	 * A step is short if it is still in progress or the member stopped during it.  A step during
	 * which the member started counts in full, because members do not report their start time.
	 */
	double seconds = (double) ((step->time_ms - 1) % MS_PER_STEP + 1) / 1000;

	/*
	 * Members aggregate traffic only every few seconds, so a step may include some from just before
	 * it.  Divide by at least a minute, or a very short step would show a far too high rate.
	 */
	return chart->unit <= UNIT_BYTES_PER_SECOND ? value / Max(seconds, 60) : value;
}

/* Returns a text such as "up to 12 ms". */
static const char *
format_maximum(ChartUnit unit, double value)
{
	switch (unit)
	{
		case UNIT_PER_SECOND:
			return ctl_printf(value < 10 ? "up to %.1f/s" : "up to %.0f/s", value);
		case UNIT_BYTES_PER_SECOND:
			return ctl_printf("up to %s/s", human_bytes((uint64_t) value));
		case UNIT_BYTES:
			return ctl_printf("up to %s", human_bytes((uint64_t) value));
		case UNIT_NS:
			return value > LONGEST_SYNC_NS ? "more than 8 s"
										   : ctl_printf("up to %.0f ms", value / 1e6);
		case UNIT_COUNT:
			break;
	}
	return ctl_printf("up to %.0f", value);
}

static void
print_time_axis(const Report *report)
{
	bool is_long = report->to_ms - report->from_ms > UINT64_C(48) * 3600000;

	printf("<div class=times aria-hidden=true>");
	for (uint64_t i = 0; i < TIME_AXIS_LABELS; i++)
	{
		time_t at = (time_t) ((report->from_ms +
							   (report->to_ms - report->from_ms) * i / (TIME_AXIS_LABELS - 1)) /
							  1000);
		struct tm local;
		char text[32];

		(void) strftime(text, sizeof(text), is_long ? "%d %b" : "%H:%M", localtime_r(&at, &local));
		printf("<span>%s</span>", text);
	}
	puts("</div>");
}

static void
print_series(const Report *report, const Chart *chart, size_t member, double y_max)
{
	const Rusdpb__FiguresResponse *stats = report->members[member].stats;
	uint64_t last_ms = 0;

	printf("<path class=m%zu d=\"", member % REPORT_COLOURS);
	for (size_t i = 0; i < stats->n_steps; i++)
	{
		const Rusdpb__FiguresStep *step = stats->steps[i];
		double x = x_coordinate(report, step->time_ms);
		double y = HEIGHT - step_value(chart, step) * HEIGHT / y_max;

		if (last_ms == 0 || step->time_ms - last_ms > GAP_MS)
			/* Draw an isolated step as a short line, because a point would be invisible. */
			printf("M%.1f %.1fh1", x - 1, y);
		else
			printf("L%.1f %.1f", x, y);
		last_ms = step->time_ms;
	}
	puts("\"/>");
}

/* Prints a chart with a line for each member. */
static void
print_chart(const Report *report, const Chart *chart)
{
	double y_max = 0;

	for (size_t i = 0; i < report->count; i++)
	{
		const Rusdpb__FiguresResponse *stats = report->members[i].stats;

		for (size_t k = 0; stats != NULL && k < stats->n_steps; k++)
			y_max = Max(y_max, step_value(chart, stats->steps[k]));
	}
	printf("<figure><figcaption>%s <b>%s</b></figcaption>\n", chart->title,
		   format_maximum(chart->unit, y_max));
	printf("<svg viewBox=\"0 -2 %.0f %.0f\" preserveAspectRatio=none role=img aria-label=\"%s\">\n",
		   WIDTH, HEIGHT + 4, chart->title);
	printf("<path class=grid d=\"M0 0H%.0fM0 %.0fH%.0fM0 %.0fH%.0f\"/>\n", WIDTH, HEIGHT / 2, WIDTH,
		   HEIGHT, WIDTH);
	for (size_t i = 0; i < report->count; i++)
		if (report->members[i].stats != NULL && report->members[i].stats->n_steps > 0)
			print_series(report, chart, i, y_max > 0 ? y_max : 1);
	puts("</svg>");
	print_time_axis(report);
	puts("</figure>");
}

/* ---- events ---- */

/* The marks of a step are stacked vertically, so that none hides another. */
typedef struct Mark
{
	const char *kind; /* CSS class */
	int top;
	int height;
} Mark;

static const Mark leads = {"leads", 14, 6}, warned = {"warned", 7, 5}, slow = {"slow", 0, 6},
				  changed = {"changed", 0, 20};

static void
print_mark(const Report *report, const Rusdpb__FiguresStep *step, const Mark *mark,
		   const char *what)
{
	double x = x_coordinate(report, step->time_ms - Min(step->time_ms, MS_PER_STEP));
	double width = Max(x_coordinate(report, step->time_ms) - x, 4);

	printf("<rect class=%s x=%.1f y=%d width=%.1f height=%d><title>%s</title></rect>\n", mark->kind,
		   x, mark->top, width, mark->height, what);
}

static void
print_event_chart(const Report *report)
{
	puts("<figure><figcaption>Events</figcaption>");
	for (size_t i = 0; i < report->count; i++)
	{
		const Rusdpb__FiguresResponse *stats = report->members[i].stats;

		printf("<div class=who>");
		print_html(report->members[i].name);
		printf("</div><svg class=events viewBox=\"0 0 %.0f 20\" preserveAspectRatio=none role=img "
			   "aria-label=events>\n",
			   WIDTH);
		for (size_t k = 0; stats != NULL && k < stats->n_steps; k++)
		{
			const Rusdpb__FiguresStep *step = stats->steps[k];

			if (step->leads)
				print_mark(report, step, &leads, "it was the leader");
			if (step->warnings > 0)
				print_mark(report, step, &warned,
						   ctl_printf("%s in the log", count_text(step->warnings, "warning")));
			if (step->slowest_sync_ns > SLOW_SYNC_NS)
				print_mark(report, step, &slow,
						   ctl_printf("a WAL sync took %s",
									  format_maximum(UNIT_NS, (double) step->slowest_sync_ns)));
			if (step->leader_changes > 0)
				print_mark(report, step, &changed, "the leader changed");
		}
		puts("</svg>");
	}
	print_time_axis(report);
	puts("<p class=key><i class=leads></i> leader <i class=changed></i> the leader changed "
		 "<i class=slow></i> slow disk <i class=warned></i> warnings in the log</p></figure>");
}

/* ==== the page ==== */

/*
 * The page is self-contained, and its Content-Security-Policy forbids scripts and external
 * resources.  It can thus be attached to a bug report, and clients' keys are never interpreted.
 */

#define ROWS_SHOWN 15

static struct
{
	int64_t since;
	bool redact;
} options = {.since = NS_PER_DAY};

Flag report_flags[] = {
	{"redact", FLAG_BOOL, &options.redact, "replace keys, clients and member names with numbers"},
	{"since", FLAG_SINCE, &options.since,
	 "start of the report, such as 2h or 09:12; at most a week ago", "24h"},
	{0}};

static const char style[] =
	":root{color-scheme:light dark;--bg:#fff;--fg:#1c2430;--dim:#5b6675;--line:#d9dee5;"
	"--c0:#2563eb;--c1:#c2410c;--c2:#047857;--c3:#9333ea;--c4:#be123c;--c5:#0e7490;--c6:#4d7c0f;"
	"--slow:#d97706;--warn:#8b95a3;--change:#dc2626}\n"
	"@media(prefers-color-scheme:dark){:root{--bg:#12161c;--fg:#e6eaf0;--dim:#9aa5b4;"
	"--line:#2c3440;--c0:#7aa7ff;--c1:#fb923c;--c2:#34d399;--c3:#c99bff;--c4:#fb7185;--c5:#22d3ee;"
	"--c6:#a3e635}}\n"
	"@media print{:root{--bg:#fff;--fg:#000;--dim:#444;--line:#bbb;--c0:#2563eb;--c1:#c2410c;"
	"--c2:#047857;--c3:#9333ea;--c4:#be123c;--c5:#0e7490;--c6:#4d7c0f}figure,table,li"
	"{break-inside:avoid}}\n"
	"*{box-sizing:border-box}body{margin:0 auto;padding:1rem;max-width:72rem;background:var(--bg);"
	"color:var(--fg);font:16px/1.45 system-ui,sans-serif}h1{font-size:1.5rem;margin:.2rem 0}"
	"h2{font-size:1.1rem;margin:2rem 0 .5rem}p{margin:.4rem 0}.dim,figcaption,.times,.who{"
	"color:var(--dim)}\n"
	".charts{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,26rem),1fr));"
	"gap:1.2rem 2rem}figure{margin:0;min-width:0}figcaption{font-size:.9rem;display:flex;"
	"justify-content:space-between;gap:1rem}figcaption b{color:var(--fg);font-weight:600}\n"
	"svg{display:block;width:100%;height:7.5rem}svg.events{height:1.3rem}rect{shape-rendering:"
	"crispEdges}path{fill:none;"
	"stroke-width:2;vector-effect:non-scaling-stroke;stroke-linejoin:round}path.grid{"
	"stroke:var(--line);stroke-width:1}\n"
	".times{display:flex;justify-content:space-between;font-size:.8rem;margin-top:.2rem}"
	".who{font-size:.85rem;margin-top:.4rem}.legend{position:sticky;top:0;background:var(--bg);"
	"padding:.4rem 0;display:flex;flex-wrap:wrap;gap:.2rem "
	"1.2rem}i{display:inline-block;width:1rem;"
	"height:.6rem;border-radius:2px;margin:0 .2rem 0 .6rem}.legend i{margin-left:0;height:.25rem;"
	"vertical-align:middle}.key{font-size:.85rem}\n"
	".m0{stroke:var(--c0)}.m1{stroke:var(--c1);stroke-dasharray:9 3}.m2{stroke:var(--c2);"
	"stroke-dasharray:3 3}.m3{stroke:var(--c3);stroke-dasharray:12 3 3 3}.m4{stroke:var(--c4)}"
	".m5{stroke:var(--c5);stroke-dasharray:9 3}.m6{stroke:var(--c6);stroke-dasharray:3 3}\n"
	"i.m0{background:var(--c0)}i.m1{background:var(--c1)}i.m2{background:var(--c2)}i.m3{"
	"background:var(--c3)}i.m4{background:var(--c4)}i.m5{background:var(--c5)}i.m6{"
	"background:var(--c6)}\n"
	".leads{fill:var(--c0);background:var(--c0)}.changed{fill:var(--change);background:"
	"var(--change)}.slow{fill:var(--slow);background:var(--slow)}.warned{fill:var(--warn);"
	"background:var(--warn)}\n"
	".table{overflow-x:auto}table{border-collapse:collapse;width:100%;font-size:.9rem}th,td{"
	"padding:.3rem .6rem;text-align:right;border-bottom:1px solid var(--line);white-space:nowrap}"
	"th{color:var(--dim);font-weight:500}th:first-child,td:first-child{text-align:left;"
	"white-space:normal;overflow-wrap:anywhere;min-width:9rem;padding-left:0}th:last-child.text,td."
	"text{text-align:"
	"left;white-space:normal;min-width:14rem}bdi{unicode-bidi:isolate}";

/* Control characters become escapes, because people also view the file in a terminal. */
static void
print_html(const char *text)
{
	static const char special[] = "&<>\"'";
	static const char *const names[] = {"&amp;", "&lt;", "&gt;", "&quot;", "&#39;"};

	for (text = printable(text); *text != '\0'; text++)
	{
		const char *found = strchr(special, *text);

		if (found != NULL)
			fputs(names[found - special], stdout);
		else
			putchar(*text);
	}
}

/* <bdi> keeps a right-to-left name from reordering the adjacent text. */
static void
print_html_cell(const char *text)
{
	printf("<td><bdi>");
	print_html(text);
	printf("</bdi></td>");
}

static int64_t
wall_ms(void)
{
	struct timespec now;

	(void) clock_gettime(CLOCK_REALTIME, &now);
	return now.tv_sec * 1000 + now.tv_nsec / NS_PER_MS;
}

/* ---- charts ---- */

#define STEP_FIELD(name) offsetof(Rusdpb__FiguresStep, name)

static const Chart charts[] = {
	{"Request latency, p99", UNIT_NS, STEP_FIELD(request_p99_ns)},
	{"Slowest request", UNIT_NS, STEP_FIELD(slowest_request_ns)},
	{"Writes", UNIT_PER_SECOND, STEP_FIELD(writes)},
	{"Reads", UNIT_PER_SECOND, STEP_FIELD(reads)},
	{"Written by clients", UNIT_BYTES_PER_SECOND, STEP_FIELD(written_bytes)},
	{"Read by clients", UNIT_BYTES_PER_SECOND, STEP_FIELD(read_bytes)},
	{"Slowest WAL sync", UNIT_NS, STEP_FIELD(slowest_sync_ns)},
	{"Connections", UNIT_COUNT, STEP_FIELD(connections)},
	{"Data file", UNIT_BYTES, STEP_FIELD(data_bytes)},
	{"Data file, in use", UNIT_BYTES, STEP_FIELD(used_bytes)}};

/* ---- findings ---- */

/* Prints nothing if the keys cannot be counted. */
static void
print_key_count(void)
{
	Rusdpb__UsageRequest request = RUSDPB__USAGE_REQUEST__INIT;
	const Rusdpb__UsageResponse *usage;

	request.live_only = true;
	usage = ctl_attempt(&usage_method, &request.base, &(CtlError){0});
	if (usage != NULL && usage->total != NULL && usage->header != NULL)
		printf("<li>%s at revision %" PRId64 ".</li>\n", count_text(usage->total->keys, "key"),
			   usage->header->revision);
}

static void
print_witness_findings(const ReportMember *member)
{
	for (WitnessWarning kind = 0; kind < WARNING_OTHER; kind++)
	{
		const Rusdpb__FiguresWarning *last = NULL;
		uint64_t lines = 0;

		/* Warnings are in time order, with a separate entry for each hour. */
		for (size_t k = 0; k < member->stats->n_warnings; k++)
		{
			const Rusdpb__FiguresWarning *warning = member->stats->warnings[k];

			if (witness_warning(warning->message) != kind)
				continue;
			lines += warning->lines;
			last = warning;
		}
		if (last == NULL)
			continue;
		printf("<li><bdi>");
		print_html(member->name);
		printf("</bdi> logged %s, most recently around %s: ", count_text(lines, "time"),
			   time_text(last->time_ms));
		print_html(last->message);
		puts(".</li>");
	}
}

/* Messages are counted by the hour, so they may reach further back than the first step. */
static uint64_t
count_warnings(const Rusdpb__FiguresResponse *stats)
{
	uint64_t in_steps = 0, in_messages = 0;

	for (size_t i = 0; i < stats->n_steps; i++)
		in_steps += stats->steps[i]->warnings;
	for (size_t i = 0; i < stats->n_warnings; i++)
		in_messages += stats->warnings[i]->lines;
	return Max(in_steps, in_messages);
}

static void
print_findings(const Report *report)
{
	uint64_t changes = 0, warnings = 0;

	puts("<ul>");
	print_key_count();
	if (report->slowest.count > 0)
	{
		const Rusdpb__FiguresSlowRequest *slowest = ((SlowRow *) report->slowest.items[0])->request;

		printf("<li>The slowest request took %s, at %s.</li>\n", rounded_duration(slowest->took_ns),
			   time_text(slowest->time_ms));
	}
	if (report->deletes.count > 0)
		printf("<li>%s, listed below.</li>\n", count_text(report->deletes.count, "large delete"));
	for (size_t i = 0; i < report->count; i++)
	{
		const ReportMember *member = &report->members[i];
		const Rusdpb__FiguresStep *worst = NULL;
		uint64_t seen = 0;

		if (member->stats == NULL)
		{
			printf("<li><bdi>");
			print_html(member->name);
			puts("</bdi> returned no statistics.</li>");
			continue;
		}
		for (size_t k = 0; k < member->stats->n_steps; k++)
		{
			const Rusdpb__FiguresStep *step = member->stats->steps[k];

			seen += step->leader_changes;
			if (worst == NULL || step->slowest_sync_ns > worst->slowest_sync_ns)
				worst = step;
		}
		/*
		 * All members count the same leader changes, but miss some while down.  So use the maximum.
		 */
		changes = Max(changes, seen);
		warnings += count_warnings(member->stats);
		print_witness_findings(member);
		if (worst == NULL || worst->slowest_sync_ns <= SLOW_SYNC_NS)
			continue;
		printf("<li>The disk of <bdi>");
		print_html(member->name);
		printf("</bdi> was slow: a WAL sync took %s, around %s.</li>\n",
			   format_maximum(UNIT_NS, (double) worst->slowest_sync_ns), time_text(worst->time_ms));
	}
	printf("<li>%s, %s in the logs.</li>\n</ul>\n", count_text(changes, "leader change"),
		   count_text(warnings, "warning"));
}

/* ---- members ---- */

/* Returns a time such as "21 Dec 01:00:05". */
static const char *
seconds_text(uint64_t ms)
{
	return ctl_printf("%s:%02" PRIu64, time_text(ms), ms / 1000 % 60);
}

static const char *
archive_text(const Rusdpb__FiguresResponse *stats)
{
	const Rusdpb__FiguresArchive *archive = stats->archive;
	const char *text;

	if (archive == NULL)
		return *stats->version != '\0' ? "off" : "unknown";
	text = archive->state;
	if (archive->revision != 0)
		text = ctl_printf("%s, up to revision %" PRId64, text, archive->revision);
	if (archive->time_ms != 0)
		text = ctl_printf("%s (%s)", text, seconds_text(archive->time_ms));
	if (archive->waiting_bytes != 0)
		text = ctl_printf("%s, %s waiting", text, human_bytes(archive->waiting_bytes));
	return text;
}

/* `term` and `index` are the highest of all members. */
static void
print_member(const ReportMember *member, uint64_t term, uint64_t index)
{
	const Etcdserverpb__StatusResponse *status = member->status;

	printf("<tr>");
	print_html_cell(member->name);
	if (status == NULL)
	{
		puts("<td></td><td>no response</td><td colspan=4></td></tr>");
		return;
	}
	print_html_cell(status->leader == member->id ? "leader"
					: status->islearner          ? "learner"
												 : "follower");
	print_html_cell(endpoint_state_of(status, term, index - Min(index, status->raftappliedindex)));
	print_html_cell(*member->stats->version != '\0' ? member->stats->version : "unknown");
	print_html_cell(human_bytes((uint64_t) status->dbsizeinuse));
	print_html_cell(status->dbsizequota > 0 ? human_bytes((uint64_t) status->dbsizequota) : "none");
	printf("<td class=text>");
	print_html(archive_text(member->stats));
	puts("</td></tr>");
}

static void
print_members(const Report *report)
{
	uint64_t term = 0, index = 0;

	for (size_t i = 0; i < report->count; i++)
	{
		const Etcdserverpb__StatusResponse *status = report->members[i].status;

		term = Max(term, status != NULL ? status->raftterm : 0);
		index = Max(index, status != NULL ? status->raftindex : 0);
	}
	puts("<div class=table><table><tr><th>member</th><th>role</th><th>state</th><th>version</th>"
		 "<th>in use</th><th>quota</th><th class=text>archive</th></tr>");
	for (size_t i = 0; i < report->count; i++)
		print_member(&report->members[i], term, index);
	puts("</table></div>");
}

/* ---- large deletes ---- */

/* Orders by revision, the newest first, and then the most complete record first. */
static int
compare_deletes(const void *a, const void *b)
{
	const Rusdpb__FiguresDelete *x = *(void *const *) a, *y = *(void *const *) b;

	if (x->revision != y->revision)
		return x->revision < y->revision ? 1 : -1;
	return 2 * ((*y->address != '\0') - (*x->address != '\0')) + (y->time_ms != 0) -
		   (x->time_ms != 0);
}

/* Every member records a delete, but only the one that received it knows the client. */
static List
merge_deletes(const Report *report)
{
	List all = {0};
	size_t kept = 0;

	for (size_t i = 0; i < report->count; i++)
	{
		const Rusdpb__FiguresResponse *stats = report->members[i].stats;

		for (size_t k = 0; stats != NULL && k < stats->n_deletes; k++)
			append(&all, stats->deletes[k]);
	}
	if (all.count > 0)
		qsort(all.items, all.count, sizeof(*all.items), compare_deletes);
	for (size_t i = 0; i < all.count; i++)
		if (kept == 0 || ((const Rusdpb__FiguresDelete *) all.items[kept - 1])->revision !=
							 ((const Rusdpb__FiguresDelete *) all.items[i])->revision)
			all.items[kept++] = all.items[i];
	all.count = kept;
	return all;
}

static const char *
deleted_range_text(const Rusdpb__FiguresDelete *record)
{
	ProtobufCBinaryData key = record->key, end = record->range_end, successor = prefix_end(key);

	if (end.len == 1 && end.data[0] == 0)
		return key.len == 1 && key.data[0] == 0 ? "all keys"
												: ctl_printf("from %s on", table_bytes(key));
	if (end.len > 0 && end.len == successor.len && memcmp(end.data, successor.data, end.len) == 0)
		return ctl_printf("%s (prefix)", table_bytes(key));
	if (end.len == 0 || end.data[end.len - 1] != 0)
		return ctl_printf("%s to before %s", table_bytes(key), table_bytes(end));
	end.len--;
	return ctl_printf("%s to %s", table_bytes(key), table_bytes(end));
}

static const char *
deleting_client_text(const Rusdpb__FiguresDelete *record)
{
	if (record->member_id == 0)
		return "";
	return options.redact ? "redacted" : *record->address != '\0' ? record->address : "unknown";
}

static void
print_deletes(const List *deletes)
{
	if (deletes->count == 0)
		return;
	puts(
		"<h2>Large deletes</h2><div class=table><table><tr><th>range</th><th>time</th>"
		"<th>revision</th><th>keys</th><th>user</th><th>address</th><th class=text>kind</th></tr>");
	for (size_t i = 0; i < deletes->count; i++)
	{
		const Rusdpb__FiguresDelete *record = deletes->items[i];

		printf("<tr>");
		print_html_cell(options.redact ? ctl_printf("range %zu", i + 1)
									   : deleted_range_text(record));
		print_html_cell(record->time_ms != 0 ? seconds_text(record->time_ms) : "unknown");
		print_html_cell(
			record->last_revision == record->revision
				? signed_decimal(record->revision)
				: ctl_printf("%" PRId64 " to %" PRId64, record->revision, record->last_revision));
		print_html_cell(decimal(record->keys));
		print_html_cell(options.redact && *record->user != '\0' ? "redacted" : record->user);
		print_html_cell(deleting_client_text(record));
		printf("<td class=text>");
		print_html(record->kind);
		if (record->lease != 0)
			printf(" (%s)", lease_id(record->lease));
		if (record->suppressed != 0)
			printf("; not listed: %s of %s", count_text(record->suppressed, "smaller delete"),
				   count_text(record->suppressed_keys, "key"));
		puts("</td></tr>");
	}
	puts("</table></div>");
}

/* ---- slow requests ---- */

static int
compare_slow(const void *a, const void *b)
{
	uint64_t x = (*(SlowRow *const *) a)->request->took_ns,
			 y = (*(SlowRow *const *) b)->request->took_ns;

	return (x < y) - (x > y);
}

static List
merge_slowest(const Report *report)
{
	List all = {0};

	for (const ReportMember *member = report->members; member < report->members + report->count;
		 member++)
		for (size_t i = 0; member->stats != NULL && i < member->stats->n_slowest; i++)
		{
			SlowRow *row = ctl_alloc(sizeof(*row));

			*row = (SlowRow){member->stats->slowest[i], member->name};
			append(&all, row);
		}
	if (all.count > 0)
		qsort(all.items, all.count, sizeof(*all.items), compare_slow);
	return all;
}

static const char *
wait_text(const char *name)
{
	static const char *const texts[][2] = {
		{"room", "admission to the Raft log"},
		{"log", "WAL sync"},
		{"quorum", "other members"},
		{"apply", "the applier"},
		{"pages", "disk reads"},
		{"client", "sending the response"},
		{"commit", "commit (WAL sync, other members or the applier)"},
		{"cpu", "CPU (its own work, or that of others)"}};

	for (size_t i = 0; i < lengthof(texts); i++)
		if (strcmp(name, texts[i][0]) == 0)
			return texts[i][1];
	return name;
}

static void
print_slowest(const List *rows)
{
	if (rows->count == 0)
		return;
	puts("<h2>Slowest requests</h2><div "
		 "class=table><table><tr><th>key</th><th>request</th><th>time</th>"
		 "<th>member</th><th>client</th><th>result</th><th>took</th><th class=text>longest "
		 "wait</th></tr>");
	for (size_t i = 0; i < Min(rows->count, ROWS_SHOWN); i++)
	{
		const SlowRow *row = rows->items[i];
		const Rusdpb__FiguresSlowRequest *request = row->request;
		const char *key = ctl_printf("%s%s", table_bytes(request->key),
									 request->key_bytes > request->key.len ? "..." : "");

		printf("<tr>");
		print_html_cell(options.redact ? "redacted"
						: strcmp(request->scope, "key") == 0
							? key
							: ctl_printf("%s (%s)", key, request->scope));
		print_html_cell(request->method);
		print_html_cell(seconds_text(request->time_ms));
		print_html_cell(row->member);
		print_html_cell(options.redact ? "redacted" : request->client);
		print_html_cell(request->code);
		print_html_cell(rounded_duration(request->took_ns));
		printf("<td class=text>%s for ", rounded_duration(request->waited_ns));
		print_html(wait_text(request->waited_for));
		puts("</td></tr>");
	}
	puts("</table></div>");
}

/* ---- tables ---- */

static void
print_traffic_table(const List *sizes, const char *title, const char *redacted, size_t limit)
{
	printf("<h2>%s</h2><div class=table><table><tr><th>%s</th><th>written</th><th>writes</th>"
		   "<th>read</th><th>reads</th><th>examined</th><th>watched</th><th>time</th></tr>\n",
		   title, redacted);
	for (size_t i = 0; i < Min(sizes->count, limit); i++)
	{
		const Rusdpb__TrafficSize *size = sizes->items[i];

		printf("<tr>");
		print_html_cell(options.redact ? ctl_printf("%s %zu", redacted, i + 1)
									   : traffic_name(size));
		print_html_cell(human_bytes(size->written_bytes));
		print_html_cell(decimal(size->writes));
		print_html_cell(human_bytes(size->read_bytes));
		print_html_cell(decimal(size->reads));
		print_html_cell(human_bytes(size->examined_bytes));
		print_html_cell(human_bytes(size->event_bytes));
		print_html_cell(rounded_duration(size->time_ns));
		puts("</tr>");
	}
	puts("</table></div>");
}

static void
print_busiest(void)
{
	Rusdpb__UsageRequest usage = RUSDPB__USAGE_REQUEST__INIT;
	Answers responses;
	TrafficSums sums;

	usage.separator = (ProtobufCBinaryData){1, (uint8_t *) (uintptr_t) "/"};
	usage.depth = 1;
	usage.limit = ROWS_SHOWN;
	usage.since_ms = (uint64_t) Max(wall_ms() - options.since / NS_PER_MS, 1);
	responses = fetch_traffic(&usage);
	sums = add_traffic(&responses);
	print_traffic_table(&sums.groups, "Busiest prefixes", "prefix", ROWS_SHOWN);
	print_traffic_table(&sums.clients, "Busiest clients", "client", ROWS_SHOWN);
	if (sums.since_ms != UINT64_MAX)
		printf("<p class=dim>Prefixes and clients are counted since %s.</p>\n",
			   time_text(sums.since_ms));
}

/* Prints nothing if the server does not support budgets. */
static void
print_budgets(void)
{
	Rusdpb__BudgetListRequest request = RUSDPB__BUDGET_LIST_REQUEST__INIT;
	const Rusdpb__BudgetListResponse *list;
	BudgetRow rows[BUDGET_ROWS_MAX];

	list = ctl_attempt(&budget_list_method, &request.base, &(CtlError){0});
	if (list == NULL || list->n_budgets == 0)
		return;
	puts("<h2>Budgets</h2><div class=table><table><tr><th>of</th><th>what</th><th>limit</th>"
		 "<th>used</th></tr>");
	for (size_t i = 0; i < list->n_budgets; i++)
	{
		const Rusdpb__Budget *budget = list->budgets[i];
		const char *kind = *budget->user != '\0' ? "user" : "prefix";
		const char *name = *budget->user != '\0' ? budget->user : table_bytes(budget->prefix);

		for (size_t k = 0, count = budget_rows(budget, rows); k < count; k++)
		{
			printf("<tr>");
			print_html_cell(options.redact ? ctl_printf("%s %zu", kind, i + 1)
										   : ctl_printf("%s %s", kind, name));
			print_html_cell(rows[k].what);
			print_html_cell(rows[k].limit);
			print_html_cell(rows[k].used);
			puts("</tr>");
		}
	}
	puts("</table></div>");
}

static void
print_warning(const ReportMember *member, const char *time, uint64_t lines, const char *message)
{
	printf("<tr>");
	print_html_cell(member->name);
	print_html_cell(time);
	print_html_cell(decimal(lines));
	printf("<td class=text>");
	print_html(message);
	puts("</td></tr>");
}

/* Orders by message, and the newest first. */
static int
compare_warnings(const void *a, const void *b)
{
	const Rusdpb__FiguresWarning *x = *(Rusdpb__FiguresWarning *const *) a;
	const Rusdpb__FiguresWarning *y = *(Rusdpb__FiguresWarning *const *) b;
	int order = strcmp(x->message, y->message);

	return order != 0 ? order : (x->time_ms < y->time_ms) - (x->time_ms > y->time_ms);
}

/* Prints one row per message.  The rows add up to count_warnings(). */
static void
print_warnings_of(const ReportMember *member)
{
	size_t count = member->stats->n_warnings;
	Rusdpb__FiguresWarning **sorted = ctl_alloc((count + 1) * sizeof(*sorted));
	uint64_t unlisted = count_warnings(member->stats);

	for (size_t i = 0; i < count; i++)
		sorted[i] = member->stats->warnings[i];
	qsort(sorted, count, sizeof(*sorted), compare_warnings);
	for (size_t i = 0; i < count;)
	{
		const Rusdpb__FiguresWarning *newest = sorted[i];
		uint64_t lines = 0;

		for (; i < count && strcmp(sorted[i]->message, newest->message) == 0; i++)
			lines += sorted[i]->lines;
		print_warning(member, time_text(newest->time_ms), lines, newest->message);
		unlisted -= lines;
	}
	/* A member records only a few different messages per hour. */
	if (unlisted > 0)
		print_warning(member, "", unlisted, "other messages: see the server log");
}

static void
print_warnings(const Report *report)
{
	puts("<h2>Warnings in the logs</h2><div class=table><table><tr><th>member</th><th>last</th>"
		 "<th>lines</th><th class=text>message</th></tr>");
	for (size_t i = 0; i < report->count; i++)
		if (report->members[i].stats != NULL)
			print_warnings_of(&report->members[i]);
	puts("</table></div>");
}

/* ---- the page ---- */

static void
print_head(const Report *report)
{
	time_t now = time(NULL);
	struct tm local;
	char zone[32];

	(void) strftime(zone, sizeof(zone), "%Z", localtime_r(&now, &local));
	printf("<!DOCTYPE html>\n<html lang=en><head><meta charset=utf-8>\n"
		   "<meta http-equiv=Content-Security-Policy content=\"default-src 'none'; style-src "
		   "'unsafe-inline'; img-src data:\">\n"
		   "<meta name=viewport content=\"width=device-width,initial-scale=1\">\n"
		   "<link rel=icon href=\"data:,\"><title>Report of an etcd cluster</title>\n"
		   "<style>%s</style></head><body>\n",
		   style);
	printf("<h1>Cluster report</h1><p class=dim>%s to %s (%s), at 5-minute resolution. Generated "
		   "by %s %s.</p>\n",
		   time_text(report->from_ms), time_text(report->to_ms), zone, ctl.name,
		   RUSD_VERSION_STRING);
}

static int
compare_members(const void *a, const void *b)
{
	return strcmp(((const ReportMember *) a)->name, ((const ReportMember *) b)->name);
}

static Report
fetch_statistics(void)
{
	Rusdpb__FiguresRequest request = RUSDPB__FIGURES_REQUEST__INIT;
	Etcdserverpb__StatusRequest status = ETCDSERVERPB__STATUS_REQUEST__INIT;
	int64_t now_ms = wall_ms();
	Report report = {.to_ms = (uint64_t) now_ms,
					 .from_ms = (uint64_t) Max(now_ms - options.since / NS_PER_MS, 1)};
	MemberLink *members = all_members(&report.count);
	uint64_t first = report.to_ms;
	Answers responses;

	request.since_ms = report.from_ms;
	status.warnings = true;
	responses = ask_members(members, report.count, &figures_method, &request.base);
	expect_reply(&responses);
	report.failed = responses.failed;
	report.members = ctl_alloc((report.count + 1) * sizeof(*report.members));
	for (size_t i = 0; i < report.count; i++)
	{
		const Rusdpb__FiguresResponse *stats = (const void *) responses.replies[i];

		report.members[i] = (ReportMember){.name = members[i].endpoint.member->name,
										   .id = members[i].endpoint.member->id,
										   .stats = stats};
		if (stats != NULL)
			report.members[i].status =
				ask_member(&members[i], &status_method, &status.base, &(CtlError){0});
		if (stats != NULL && stats->n_steps > 0)
			first = Min(first, stats->steps[0]->time_ms);
	}
	close_members(members, report.count);
	complain_of_members(&responses);
	report.deletes = merge_deletes(&report);
	/*
	 * Start at the oldest step of any member, so that a young cluster has no empty hours.  A step's
	 * timestamp is its end.
	 */
	first = (Max(first, 1) - 1) / MS_PER_STEP * MS_PER_STEP;
	report.from_ms = Max(report.from_ms, first);
	qsort(report.members, report.count, sizeof(*report.members), compare_members);
	for (size_t i = 0; i < report.count && options.redact; i++)
		report.members[i].name = ctl_printf("member %zu", i + 1);
	report.slowest = merge_slowest(&report);
	return report;
}

int
run_report(int argc, char **argv)
{
	Report report;

	(void) argv;
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "report takes no arguments");
	if (options.since <= 0)
		ctl_fail(EXIT_BAD_ARGS, "invalid --since: specify the period to report, such as 24h");
	/* Members keep statistics for 7 days. */
	options.since = Min(options.since, 7 * NS_PER_DAY);
	if (isatty(STDOUT_FILENO))
		ctl_fail(EXIT_BAD_ARGS, "the report is an HTML page: %s report > report.html", ctl.name);
	report = fetch_statistics();
	print_head(&report);
	print_findings(&report);
	print_members(&report);
	printf("<p class=legend>");
	for (size_t i = 0; i < report.count; i++)
	{
		printf("<span><i class=m%zu></i><bdi>", i % REPORT_COLOURS);
		print_html(report.members[i].name);
		printf("</bdi></span>");
	}
	puts("</p>");
	print_event_chart(&report);
	puts("<h2>Statistics</h2><div class=charts>");
	for (size_t i = 0; i < lengthof(charts); i++)
		print_chart(&report, &charts[i]);
	puts("</div>");
	print_slowest(&report.slowest);
	print_deletes(&report.deletes);
	print_warnings(&report);
	print_busiest();
	print_budgets();
	puts("</body></html>");
	return report.failed ? EXIT_ERROR : 0;
}
