/*
 * verify.c
 *	  The commands verify and salvage.  rusd reads the data, and this file prints its report.
 *
 * src/bin/rusdctl/verify.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../common/jsontext.h"
#include "backup/verify/finding.h"
#include "ctl.h"

typedef struct ReportLine
{
	Finding finding;
	const char *message;
} ReportLine;

typedef struct ServerReport
{
	List lines;
	size_t counts[FINDING_RESULT + 1];
	Finding result;
} ServerReport;

static const char *const kind_names[] = {
	[FINDING_CORRUPT] = "corrupt", [FINDING_LOSS] = "lost", [FINDING_NOTE] = "note"};
static const char *const scope_names[] = {[SCOPE_NONE] = "",
										  [SCOPE_KEYS] = "keys",
										  [SCOPE_RECORDS] = "records",
										  [SCOPE_REVISIONS] = "revisions",
										  [SCOPE_ENTRIES] = "entries"};

/* Returns NULL at the end, which may be in the middle of a line if rusd has failed. */
static ReportLine *
read_report_line(FILE *input)
{
	ReportLine *line = ctl_alloc(sizeof(*line));
	FindingHeader header;
	uint8_t *strings[lengthof(header.lengths)];

	if (fread(&header, sizeof(header), 1, input) != 1)
		return NULL;
	if (header.magic != FINDING_MAGIC || header.kind > FINDING_RESULT ||
		header.scope > SCOPE_ENTRIES)
		ctl_fail(EXIT_ERROR, "unexpected output from rusd: use the same version as rusdctl");
	for (size_t i = 0; i < lengthof(strings); i++)
	{
		strings[i] = ctl_alloc((size_t) header.lengths[i] + 1);
		if (fread(strings[i], 1, header.lengths[i], input) != header.lengths[i])
			return NULL;
	}
	line->message = (const char *) strings[1];
	line->finding = (Finding){.kind = (FindingKind) header.kind,
							  .scope = (FindingScope) header.scope,
							  .file = (const char *) strings[0],
							  .first = header.first,
							  .last = header.last,
							  .key = {strings[2], header.lengths[2]},
							  .range_end = {strings[3], header.lengths[3]}};
	return line;
}

static bool
has_key_range(const Finding *finding)
{
	return finding->scope == SCOPE_KEYS || finding->scope == SCOPE_RECORDS;
}

static const char *
affected_text(const Finding *finding)
{
	const char *scope = scope_names[finding->scope];

	if (finding->scope == SCOPE_NONE)
		return "";
	if (has_key_range(finding))
		return ctl_printf("%s [%s, %s)", scope, quoted(finding->key.data, finding->key.length),
						  finding->range_end.length == 0
							  ? "end"
							  : quoted(finding->range_end.data, finding->range_end.length));
	if (finding->last == UINT64_MAX)
		return ctl_printf("%s from %" PRIu64 " on", scope, finding->first);
	return ctl_printf("%s %" PRIu64 " to %" PRIu64, scope, finding->first, finding->last);
}

static const char *
line_text(const ReportLine *line)
{
	const Finding *finding = &line->finding;
	const char *text = line->message;

	if (*finding->file != '\0')
		text = ctl_printf("%s: %s", finding->file, text);
	if (finding->scope != SCOPE_NONE)
		text = ctl_printf("%s: %s", text, affected_text(finding));
	return text;
}

/* Ends the program unless rusd has completed its report. */
static ServerReport
run_reporter(const char *const *arguments)
{
	ServerReport report = {0};
	int file = memfd_create("report", MFD_CLOEXEC);
	FILE *input = file < 0 ? NULL : fdopen(file, "r");
	ReportLine *line;
	int status;

	if (input == NULL)
		ctl_fail(EXIT_ERROR, "could not run rusd: %s", strerror(errno));
	status = server_wait(arguments, file);
	(void) fseek(input, 0, SEEK_SET);
	while ((line = read_report_line(input)) != NULL)
	{
		report.counts[line->finding.kind]++;
		if (line->finding.kind == FINDING_ERROR)
			ctl_fail(EXIT_ERROR, "%s", line_text(line));
		if (line->finding.kind == FINDING_RESULT)
			report.result = line->finding;
		else
			append(&report.lines, line);
	}
	(void) fclose(input);
	if (status != 0 || report.counts[FINDING_RESULT] == 0)
		ctl_fail(EXIT_ERROR, "rusd has failed with exit status %d", status);
	return report;
}

/* As in etcd's requests, a zero byte as range_end means that the range has no end. */
static void
print_json_range(const Finding *finding)
{
	static const uint8_t no_end[1];
	Bytes end = finding->range_end.length > 0 ? finding->range_end : (Bytes){no_end, 1};

	fputs(",\"key\":", stdout);
	json_print_base64(finding->key.data, finding->key.length);
	fputs(",\"range_end\":", stdout);
	json_print_base64(end.data, end.length);
}

static void
print_report_line(const ReportLine *line, Table *table)
{
	const Finding *finding = &line->finding;
	bool has_numbers = finding->scope != SCOPE_NONE && !has_key_range(finding);
	const Field fields[] = {
		{"KIND", "Kind", "kind", FIELD_TEXT, .text = kind_names[finding->kind]},
		{"FILE", "File", "file", FIELD_TEXT, .text = finding->file},
		{"MESSAGE", "Message", "message", FIELD_TEXT, .text = line->message},
		{"AFFECTS", "Affects", NULL, FIELD_TEXT, .text = affected_text(finding)},
		{NULL, NULL, "affects", FIELD_TEXT, .text = scope_names[finding->scope]},
		{NULL, NULL, has_numbers ? "first" : NULL, FIELD_NUMBER, finding->first},
		{NULL, NULL, has_numbers && finding->last != UINT64_MAX ? "last" : NULL, FIELD_NUMBER,
		 finding->last}};

	if (ctl.format == OUTPUT_SIMPLE)
		printf("%s: %s\n", kind_names[finding->kind], line_text(line));
	else if (ctl.format == OUTPUT_JSON)
	{
		putchar('{');
		print_json_fields(fields, lengthof(fields));
		if (has_key_range(finding))
			print_json_range(finding);
		putchar('}');
	}
	else
	{
		if (table->columns == 0)
			*table = table_for(fields, lengthof(fields));
		table_add_fields(table, fields, lengthof(fields));
	}
}

/* `sentence` is the summary for people. */
static void
print_server_report(const ServerReport *report, const char *status, const char *sentence)
{
	const Field fields[] = {{NULL, "Status", "status", FIELD_TEXT, .text = status},
							{NULL, "Revision", "revision", FIELD_NUMBER, report->result.first},
							{NULL, "LastIndex", "lastIndex", FIELD_NUMBER, report->result.last}};
	Table table = {0};

	if (ctl.format == OUTPUT_JSON)
	{
		putchar('{');
		print_json_fields(fields, lengthof(fields));
		fputs(",\"findings\":[", stdout);
	}
	for (size_t i = 0; i < report->lines.count; i++)
	{
		if (ctl.format == OUTPUT_JSON && i > 0)
			putchar(',');
		print_report_line(report->lines.items[i], &table);
	}
	if (ctl.format == OUTPUT_TABLE && table.rows > 0)
		print_table(&table);
	if (ctl.format == OUTPUT_FIELDS)
		print_fields(fields, lengthof(fields));
	else
		puts(ctl.format == OUTPUT_JSON ? "]}" : sentence);
}

static void
refuse_protobuf(void)
{
	if (ctl.format == OUTPUT_PROTOBUF)
		ctl_fail(EXIT_UNSUPPORTED, "protobuf not supported as output format");
}

/* Splits a FLAG_LIST at its commas, unless it is the name of one directory. */
static List
directory_list(const char *text)
{
	char *rest = text != NULL ? ctl_printf("%s", text) : NULL;
	List list = {0};

	if (text != NULL && access(text, F_OK) == 0)
		append(&list, rest);
	else
		while (rest != NULL)
			append(&list, strsep(&rest, ","));
	return list;
}

/* ==== verify ==== */

static const char *data_dir;
static const char *wal_dir;

Flag verify_flags[] = {
	{"data-dir", FLAG_LIST, &data_dir, "data directory of the stopped member"},
	{"wal-dir", FLAG_LIST, &wal_dir, "its WAL directory, if that has moved since the last start"},
	{0}};

int
run_verify(int argc, char **argv)
{
	ServerReport report;

	(void) argv;
	if (argc != 0 || data_dir == NULL || *data_dir == '\0')
		ctl_fail(EXIT_BAD_ARGS, "verify needs --data-dir, and no arguments");
	/* salvage takes several.  Checking only the last would pass for a check of all. */
	if (directory_list(data_dir).count > 1 || directory_list(wal_dir).count > 1)
		ctl_fail(EXIT_BAD_ARGS, "verify checks one member: run it once for each --data-dir");
	refuse_protobuf();
	report = run_reporter(
		(const char *const[]){"rusd", "--verify", data_dir, wal_dir != NULL ? wal_dir : "", NULL});
	if (report.counts[FINDING_CORRUPT] > 0)
	{
		print_server_report(&report, "corrupt", ctl_printf("%s is corrupt", data_dir));
		return EXIT_CORRUPT;
	}
	print_server_report(&report, "intact",
						ctl_printf("%s is intact: checkpoint at revision %" PRIu64
								   ", WAL up to entry %" PRIu64,
								   data_dir, report.result.first, report.result.last));
	return 0;
}

/* ==== salvage ==== */

static const char *archive;
static const char *root_password_file;
static bool accepts_loss;

Flag salvage_flags[] = {
	{"data-dir", FLAG_LIST, &data_dir, "data directory of a stopped member; repeat it for each"},
	{"wal-dir", FLAG_LIST, &wal_dir, "moved WAL directories, one for each --data-dir"},
	{"archive", FLAG_TEXT, &archive, "archive directory with backups and WAL parts"},
	{"accept-data-loss", FLAG_BOOL, &accepts_loss,
	 "write what is readable, with a bumped and compacted revision"},
	{"root-password-file", FLAG_TEXT, &root_password_file,
	 "password for a new user root, needed only if the auth records are lost"},
	{0}};

/* The output directory also takes the temporary files. */
static void
check_outside(const char *folder, const char *input)
{
	char *inner = ctl_alloc(PATH_MAX);
	char *outer = ctl_alloc(PATH_MAX);

	if (realpath(folder, inner) != NULL && realpath(input, outer) != NULL &&
		strncmp(inner, outer, strlen(outer)) == 0 &&
		(inner[strlen(outer)] == '/' || inner[strlen(outer)] == '\0'))
		ctl_fail(EXIT_BAD_ARGS, "the backup must be outside %s, which salvage does not modify",
				 input);
}

/* The kernel ends rusd when its parent exits. */
static void
on_interrupt(int number)
{
	static const char message[] = "Error: interrupted\n";

	(void) number;
	snapshot_discard(); /* NOLINT(bugprone-signal-handler,cert-sig30-c): it only calls unlink() */
	(void) !write(STDERR_FILENO, message, sizeof(message) - 1);
	_exit(EXIT_INTERRUPTED);
}

static int
begin_output(const char *path)
{
	static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
	struct stat about;
	int file;

	if (lstat(path, &about) == 0)
		ctl_fail(EXIT_ERROR, "%s: the file already exists", path);
	for (size_t i = 0; i < lengthof(signals); i++)
		if (signal(signals[i], on_interrupt) == SIG_IGN && signals[i] == SIGHUP)
			(void) signal(SIGHUP, SIG_IGN);
	file = snapshot_begin(path);
	if (fcntl(file, F_SETFD, 0) != 0)
		ctl_fail(EXIT_IO, "%s: %s", path, strerror(errno));
	return file;
}

static const char *const *
salvage_arguments(const char *path)
{
	const char *folder = dirname(ctl_printf("%s", path));
	List data_dirs = directory_list(data_dir);
	List wal_dirs = directory_list(wal_dir);
	const char **arguments = ctl_alloc((2 * data_dirs.count + 8) * sizeof(char *));
	const char **next = arguments + 7;

	if (wal_dirs.count != 0 && wal_dirs.count != data_dirs.count)
		ctl_fail(EXIT_BAD_ARGS, "give --wal-dir once for each --data-dir, or not at all");
	for (size_t i = 0; i < data_dirs.count; i++)
	{
		*next++ = data_dirs.items[i];
		*next++ = wal_dirs.count > 0 ? wal_dirs.items[i] : "";
	}
	arguments[0] = "rusd";
	arguments[1] = "--salvage";
	arguments[3] = folder;
	arguments[4] = accepts_loss ? "accept" : "refuse";
	arguments[5] =
		ctl_printf("--root-password-file=%s", root_password_file ? root_password_file : "");
	arguments[6] = archive != NULL ? archive : "";
	for (const char **input = arguments + 6; input < next; input++)
		check_outside(folder, *input);
	arguments[2] = decimal((uint64_t) begin_output(path));
	return arguments;
}

int
run_salvage(int argc, char **argv)
{
	ServerReport report;
	bool is_lossy;

	if (argc != 1 || *argv[0] == '\0' || data_dir == NULL || *data_dir == '\0')
		ctl_fail(EXIT_BAD_ARGS, "salvage needs --data-dir, and the name of the backup to write");
	refuse_protobuf();
	report = run_reporter(salvage_arguments(argv[0]));
	is_lossy = report.counts[FINDING_LOSS] > 0;
	if (is_lossy && !accepts_loss)
	{
		print_server_report(&report, "refused",
							"No backup written: add the other members' directories or --archive, "
							"or use --accept-data-loss");
		return EXIT_CORRUPT;
	}
	snapshot_finish(argv[0], false);
	print_server_report(&report, is_lossy ? "lossy" : "lossless",
						ctl_printf("Backup saved at %s %s %" PRIu64, argv[0],
								   is_lossy ? "with data loss: bumped and compacted to revision"
											: "without loss: revision",
								   report.result.first));
	return 0;
}
