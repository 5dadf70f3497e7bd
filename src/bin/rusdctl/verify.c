/*
 * verify.c
 *	  The commands verify and salvage, and the output of their findings.
 *
 * src/bin/rusdctl/verify.c
 */
#include "rusd_fe.h"

#include <libgen.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../common/jsontext.h"
#include "backup/salvage/salvage.h"
#include "backup/verify/verify.h"
#include "base/port/scratch.h"
#include "ctl.h"
#include "remotearchive.h"
#include "snapshotstream.h"

/* The server log would repeat the findings, with advice that is meant for a running member. */
#define QUIET_LOG_LEVEL "panic"

static const char *const kind_names[] = {
	[FINDING_CORRUPT] = "corrupt", [FINDING_LOSS] = "lost", [FINDING_NOTE] = "note"};
static const char *const scope_names[] = {[SCOPE_NONE] = "",
										  [SCOPE_KEYS] = "keys",
										  [SCOPE_RECORDS] = "records",
										  [SCOPE_REVISIONS] = "revisions",
										  [SCOPE_ENTRIES] = "entries"};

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
finding_text(const Finding *finding)
{
	const char *text = finding->message;

	if (*finding->file != '\0')
		text = ctl_printf("%s: %s", finding->file, text);
	if (finding->scope != SCOPE_NONE)
		text = ctl_printf("%s: %s", text, affected_text(finding));
	return text;
}

static void
fail_on_error(const Findings *findings)
{
	for (size_t i = 0; i < findings->count; i++)
		if (findings->items[i].kind == FINDING_ERROR)
			ctl_fail(EXIT_ERROR, "%s", finding_text(&findings->items[i]));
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
print_finding(const Finding *finding, Table *table)
{
	bool has_numbers = finding->scope != SCOPE_NONE && !has_key_range(finding);
	const Field fields[] = {
		{"KIND", "Kind", "kind", FIELD_TEXT, .text = kind_names[finding->kind]},
		{"FILE", "File", "file", FIELD_TEXT, .text = finding->file},
		{"MESSAGE", "Message", "message", FIELD_TEXT, .text = finding->message},
		{"AFFECTS", "Affects", NULL, FIELD_TEXT, .text = affected_text(finding)},
		{NULL, NULL, "affects", FIELD_TEXT, .text = scope_names[finding->scope]},
		{NULL, NULL, has_numbers ? "first" : NULL, FIELD_NUMBER, finding->first},
		{NULL, NULL, has_numbers && finding->last != UINT64_MAX ? "last" : NULL, FIELD_NUMBER,
		 finding->last}};

	if (ctl.format == OUTPUT_SIMPLE)
		printf("%s: %s\n", kind_names[finding->kind], finding_text(finding));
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
print_findings(const Findings *findings, const char *status, const char *sentence)
{
	const Field fields[] = {
		{NULL, "Status", "status", FIELD_TEXT, .text = status},
		{NULL, "Revision", "revision", FIELD_NUMBER, (uint64_t) findings->revision},
		{NULL, "LastIndex", "lastIndex", FIELD_NUMBER, findings->last_index}};
	Table table = {0};

	if (ctl.format == OUTPUT_JSON)
	{
		putchar('{');
		print_json_fields(fields, lengthof(fields));
		fputs(",\"findings\":[", stdout);
	}
	for (size_t i = 0; i < findings->count; i++)
	{
		if (ctl.format == OUTPUT_JSON && i > 0)
			putchar(',');
		print_finding(&findings->items[i], &table);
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

Flag verify_flags[] = {{"data-dir", FLAG_LIST, &data_dir, "data directory of the stopped member"},
					   {"wal-dir", FLAG_LIST, &wal_dir,
						"the member's WAL directory, if it has moved since the last start"},
					   {0}};

int
run_verify(int argc, char **argv)
{
	const Findings *findings;

	(void) argv;
	if (argc != 0 || data_dir == NULL || *data_dir == '\0')
		ctl_fail(EXIT_BAD_ARGS, "verify needs --data-dir, and no arguments");
	/* salvage takes several.  Checking only the last would pass for a check of all. */
	if (directory_list(data_dir).count > 1 || directory_list(wal_dir).count > 1)
		ctl_fail(EXIT_BAD_ARGS, "verify checks one member: run it once for each --data-dir");
	refuse_protobuf();
	offline_begin("verify", QUIET_LOG_LEVEL, NULL);
	findings = verify_member(data_dir, wal_dir != NULL ? wal_dir : "");
	fail_on_error(findings);
	if (findings->has[FINDING_CORRUPT])
	{
		print_findings(findings, "corrupt", ctl_printf("%s is corrupt", data_dir));
		return EXIT_CORRUPT;
	}
	print_findings(findings, "intact",
				   ctl_printf("%s is intact: checkpoint at revision %" PRId64
							  ", WAL up to entry %" PRIu64,
							  data_dir, findings->revision, findings->last_index));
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
	REMOTE_ARCHIVE_FLAGS,
	ARCHIVE_TOKEN_FLAG,
	{"accept-data-loss", FLAG_BOOL, &accepts_loss,
	 "write what is readable, with a bumped and compacted revision"},
	{"root-password-file", FLAG_TEXT, &root_password_file,
	 "password for a new user root, needed only if the auth records are lost"},
	{0}};

/* The output directory also takes the temporary files. */
static void
check_outside(const char *directory, const char *input)
{
	char *inner = ctl_alloc(PATH_MAX);
	char *outer = ctl_alloc(PATH_MAX);

	if (realpath(directory, inner) != NULL && realpath(input, outer) != NULL &&
		strncmp(inner, outer, strlen(outer)) == 0 &&
		(inner[strlen(outer)] == '/' || inner[strlen(outer)] == '\0'))
		ctl_fail(EXIT_BAD_ARGS, "the backup must be outside %s, which salvage does not modify",
				 input);
}

static void
on_interrupt(int number)
{
	static const char message[] = "Error: interrupted\n";

	(void) number;
	snapshot_discard(); /* NOLINT(bugprone-signal-handler,cert-sig30-c): it only calls unlink() */
	(void) !write(STDERR_FILENO, message, sizeof(message) - 1);
	_exit(EXIT_INTERRUPTED);
}

static struct sigaction previous_actions[NSIG];

/* The previous action logs a backtrace, or just ends the process. */
static void
on_fatal_signal(int number)
{
	snapshot_discard(); /* NOLINT(bugprone-signal-handler,cert-sig30-c): it only calls unlink() */
	(void) sigaction(number, &previous_actions[number], NULL);
	(void) raise(number);
}

/* Corrupt input may crash salvage.  spill.c handles SIGBUS. */
static void
discard_output_on_crash(void)
{
	static const int signals[] = {SIGQUIT, SIGXCPU, SIGABRT, SIGSEGV, SIGILL, SIGFPE, SIGTRAP};
	const struct sigaction action = {.sa_handler = on_fatal_signal, .sa_flags = SA_ONSTACK};

	for (size_t i = 0; i < lengthof(signals); i++)
	{
		struct sigaction *previous = &previous_actions[signals[i]];

		if (sigaction(signals[i], NULL, previous) == 0 && previous->sa_handler != SIG_IGN)
			(void) sigaction(signals[i], &action, NULL);
	}
}

static ssize_t
write_output(void *cookie, const char *data, size_t length)
{
	(void) cookie;
	snapshot_stream_write((Bytes){(const uint8_t *) data, length});
	return (ssize_t) length;
}

static FILE *
begin_output(const char *path)
{
	static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
	struct stat info;
	FILE *file;

	if (lstat(path, &info) == 0)
		ctl_fail(EXIT_ERROR, "%s: the file already exists", path);
	for (size_t i = 0; i < lengthof(signals); i++)
		if (signal(signals[i], on_interrupt) == SIG_IGN && signals[i] == SIGHUP)
			(void) signal(SIGHUP, SIG_IGN);
	snapshot_begin(path);
	file = fopencookie(NULL, "w", (cookie_io_functions_t){.write = write_output});
	if (file == NULL)
		ctl_fail(EXIT_IO, "%s: %s", path, strerror(errno));
	return file;
}

/* On a mounted bucket without a cache, temporary files would fail, and then be uploaded. */
static void
check_random_access(const char *directory)
{
	int file = scratch_file(directory);

	if (file >= 0 && pwrite(file, "", 1, 1) < 0 && errno == ESPIPE)
		ctl_fail(EXIT_IO,
				 "%s allows only sequential writes: salvage to a local disk, and copy the backup",
				 directory);
	if (file >= 0)
		close(file);
}

static const Findings *
salvage_into(const char *path)
{
	const char *password_flag =
		ctl_printf("--root-password-file=%s", root_password_file != NULL ? root_password_file : "");
	List data_dirs = directory_list(data_dir);
	List wal_dirs = directory_list(wal_dir);
	SalvagePlan plan = {.data_dirs = (char **) data_dirs.items,
						.wal_dirs = (char **) wal_dirs.items,
						.count = (uint32_t) data_dirs.count,
						.scratch = dirname(ctl_printf("%s", path)),
						.accepts_loss = accepts_loss};

	if (wal_dirs.count != 0 && wal_dirs.count != data_dirs.count)
		ctl_fail(EXIT_BAD_ARGS, "give --wal-dir once for each --data-dir, or not at all");
	check_outside(plan.scratch, archive != NULL ? archive : "");
	for (size_t i = 0; i < data_dirs.count; i++)
	{
		check_outside(plan.scratch, plan.data_dirs[i]);
		if (plan.wal_dirs != NULL)
			check_outside(plan.scratch, plan.wal_dirs[i]);
	}
	check_random_access(plan.scratch);
	if (remote_archive != NULL || (archive != NULL && *archive != '\0'))
		plan.archive =
			archive_prepare(archive, plan.scratch, NULL, (RestoreTarget){0}, PURPOSE_KEYS);
	plan.output = begin_output(path);
	offline_begin("salvage", QUIET_LOG_LEVEL, (const char *const[]){password_flag, NULL});
	discard_output_on_crash();
	return salvage_members(&plan);
}

int
run_salvage(int argc, char **argv)
{
	const Findings *findings;
	bool is_lossy;

	if (argc != 1 || *argv[0] == '\0' || data_dir == NULL || *data_dir == '\0')
		ctl_fail(EXIT_BAD_ARGS, "salvage needs --data-dir, and the name of the backup to write");
	refuse_protobuf();
	findings = salvage_into(argv[0]);
	fail_on_error(findings);
	is_lossy = findings->has[FINDING_LOSS];
	if (is_lossy && !accepts_loss)
	{
		print_findings(findings, "refused",
					   "No backup written: add the other members' directories or --archive, "
					   "or use --accept-data-loss");
		return EXIT_CORRUPT;
	}
	snapshot_finish(argv[0], false);
	print_findings(findings, is_lossy ? "lossy" : "lossless",
				   ctl_printf("Backup saved at %s %s %" PRId64, argv[0],
							  is_lossy ? "with data loss: bumped and compacted to revision"
									   : "without loss: revision",
							  findings->revision));
	return 0;
}
